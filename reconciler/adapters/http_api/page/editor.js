// A manifest as text, checked while it is written: what is wrong stands beside its line.

import { ask, button, complain, confirm, post, say, vm, wordsOf } from "./api.js";
import { h } from "./dom.js";

const PAUSE = 400;
const GONE = "It is not in this file any more. A VM is stopped, and its images stay; one of another name is a new VM.";
const NEW = `apiVersion: vcl/v1
kind: VirtualMachine
metadata:
  name:
spec:
  cpu: {cores: 2}
  memory: 2Gi
  disks:
    - {name: root, size: 20Gi}
  interfaces:
    - {name: lan, bridge: br0}
`;

export function editor(name) {
  const text = h("textarea", { spellcheck: false, autocapitalize: "off", "aria-label": "Manifest", wrap: "off", disabled: true, oninput: soon, onscroll: follow, onkeydown: indent });
  const numbers = h("div", { class: "numbers", "aria-hidden": true }), found = h("ul", { class: "problems", "aria-live": "polite" });
  const then = h("ul", { class: "card", "aria-label": "What saving it does" });
  const save = button("Save", store, { class: "main" });
  const element = h("div", {}, h("h1", {}, name ? `Edit ${name}` : "New"),
    h("div", { class: "editor card" }, numbers, text), found, then,
    h("p", { class: "buttons" }, save, h("a", { class: "button", href: name ? `#/vm/${encodeURIComponent(name)}` : "#/" }, "Cancel")));
  let path = null, expect = null, timer, turn = 0, crlf = false, had = [];

  async function load() {
    if (!name) return begin(NEW);
    const { status } = await ask(vm(name));
    path = status.source.path;
    const content = await ask(`manifests/${path.split("/").map(encodeURIComponent).join("/")}`, { raw: true });
    expect = await digest(content);
    const { items } = await ask("manifests");
    had = [{ kind: "VirtualMachine", name }, ...(items.find((each) => each.path === path)?.objects ?? [])];
    begin(decoded(content));
  }

  function begin(content) {
    crlf = content.includes("\r\n");
    text.value = content;
    text.defaultValue = text.value; // what is saved
    text.disabled = false;
    check();
  }

  const written = () => (crlf ? text.value.replaceAll("\n", "\r\n") : text.value);

  // What the file has defined, and would not any more. A plan does not know of it: `vcl apply` deletes nothing.
  async function lost(content) {
    if (!path) return [];
    const { results } = await apply({ name: path, path, content }, true);
    const called = (each) => `${each.kind} ${each.name}`, kept = new Set(results.map(called));
    return [...new Set(had.map(called))].filter((each) => !kept.has(each));
  }

  function soon() {
    clearTimeout(timer);
    timer = setTimeout(check, PAUSE);
    number(new Map());
  }

  async function check() {
    const mine = ++turn;
    const files = [{ name: path ?? "new.yaml", content: written() }];
    const { error, ...plan } = await post("plan", { files }).catch((error) => ({ error }));
    const gone = error?.problems ? [] : await lost(files[0].content).catch(() => []); // saving asks again
    if (mine !== turn) return;
    if (gone.length) show([], [`Saving this deletes ${gone.join(", ")}.`]);
    else error ? show(error.problems ?? [wordsOf(error)]) : show([], outcome(plan));
    save.disabled = Boolean(error?.problems); // without an answer, saving it may work all the same
  }

  function show(problems, words = []) {
    const lines = new Map();
    found.replaceChildren(...problems.map((words) => {
      const line = Number(/^[^\n]*?:(\d+)(:\d+)?: /.exec(words)?.[1] ?? 0);
      if (line) lines.set(line, words);
      return h("li", {}, h("button", { type: "button", class: "plain", onclick: () => go(line) }, words));
    }));
    then.replaceChildren(...words.map((each) => h("li", {}, each)));
    number(lines);
  }

  function number(lines) {
    const count = text.value.split("\n").length;
    numbers.replaceChildren(...Array.from({ length: count }, (_, i) =>
      h("span", { class: lines.has(i + 1) ? "bad" : "", title: lines.get(i + 1) }, `${i + 1}`)));
    follow();
  }

  function follow() {
    numbers.scrollTop = text.scrollTop;
  }

  function go(line) {
    const start = text.value.split("\n").slice(0, line - 1).join("\n").length + (line > 1);
    text.focus();
    text.setSelectionRange(start, start);
  }

  async function store() {
    const file = { name: path ?? "new.yaml", content: written(), ...(path && { path, expect }) };
    if (!path && !(await replaces(file))) return;
    const gone = await lost(file.content);
    if (gone.length && !(await confirm(`Delete ${gone.join(", ")}?`, h("p", {}, GONE), "Save and delete", true))) return;
    const report = await apply(file);
    text.defaultValue = text.value;
    say(report.results.map((each) => `${each.name}: ${each.result}`).join(", "));
    const first = report.results.find((each) => each.kind === "VirtualMachine");
    location.hash = first ? `#/vm/${encodeURIComponent(first.name)}` : "#/";
  }

  load().catch(complain);
  const changed = (keys) => {
    if (!keys && !text.disabled) check(); // the node answers again
  };
  return { element, changed };
}

async function apply(file, dryRun = false) {
  const report = await post("manifests", { files: [file], dryRun });
  const refused = report.results.find((each) => each.error);
  if (refused) throw new Error(refused.error);
  return report;
}

// Whether a new manifest may be saved: what is there already is replaced by its name.
async function replaces(file) {
  const { results } = await apply(file, true);
  const old = results.filter((each) => each.result !== "created").map((each) => each.name);
  return !old.length || confirm(`Replace ${old.join(", ")}?`, h("p", {}, "It exists already, and loses what is not written here."), "Replace", true);
}

// Two blanks for the Tab key; Escape, then Tab leaves the text.
let leaves = false;
function indent(event) {
  if (event.key === "Tab" && !leaves && !event.shiftKey) {
    event.preventDefault();
    document.execCommand("insertText", false, "  ");
  }
  leaves = event.key === "Escape";
}

function outcome({ changes, waiting, warnings }) {
  const moves = changes.map(({ vm, action, source, target, reason }) => {
    const way = action === "Delete" || action === "Stop" ? "" : source && source !== target ? ` from ${source} to ${target}` : ` on ${target}`;
    return `${action} ${vm}${way}${reason && `: ${reason}`}`;
  });
  const without = waiting.map(({ vm }) => `${vm} finds no node with room for it.`);
  const found = [...warnings, ...moves, ...without];
  return found.length ? found : ["Saving this starts, stops and moves nothing."];
}

function decoded(content) {
  const [one, two] = new Uint8Array(content);
  const name = one === 0xff && two === 0xfe ? "utf-16le" : one === 0xfe && two === 0xff ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(name, { fatal: true }).decode(content);
  } catch {
    throw new Error("This file is neither UTF-8 nor UTF-16: edit it on a node.");
  }
}

async function digest(content) {
  const hash = await crypto.subtle.digest("SHA-256", content);
  return [...new Uint8Array(hash)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

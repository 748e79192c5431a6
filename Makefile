# Two commands matter: `make demo` shows vcl at work, `make test` proves it.
.PHONY: help install check compiled changed test lint types layers unit shaken bite chaos soak demo demo-stop lab lab-stop clean-lab packages clean
.DEFAULT_GOAL := help

BIN := .venv/bin
export PATH := $(PATH):/usr/sbin:/sbin
# Bytecode is kept, whatever the environment says: or each `vcl` and each test run compiles everything anew.
export PYTHONDONTWRITEBYTECODE :=

help: ## what there is
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

install: ## what demo, lab and tests need on this machine, and .venv; each of them installs only its own part
	@tools/install.sh

lint: install ## ruff
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .

types: install ## mypy, strict
	$(BIN)/mypy

layers: install ## import-linter
	$(BIN)/lint-imports

# pytest compiles each test file in its own way, and four processes that begin at once would each do it for all.
compiled: install
	@$(BIN)/pytest --collect-only -qq > /dev/null 2>&1 || true

# A test that hangs ends the run after 20 minutes and shows where it stood. A new worker would only hang in it again.
BOUNDED = -o faulthandler_timeout=1200 -o faulthandler_exit_on_timeout=true --max-worker-restart 0

unit: install ## the quick tests; four at a time, since many wait
	$(BIN)/pytest $(BOUNDED) -n 4 -m "not slow and not libvirt and not ceph"

shaken: install ## the quick tests with pauses and stalls at random, which show races and flakes
	$(BIN)/python -m pytest -p tests.shaking -n 6 -m "not slow and not libvirt and not ceph"

check: ## the quick part of `make test`: under two minutes
	@$(MAKE) --no-print-directory -j2 lint types layers compiled
	@$(MAKE) --no-print-directory unit

changed: lint types layers ## the tests near a change, but for real guests: of what differs from main, or came with the last commit
	@$(BIN)/python tools/changed.py

# Files that name neither are not read: to collect all tests takes longer than most labs need to start.
REAL = $$(grep -rlE 'mark\.(libvirt|ceph)' tests --include='test_*.py' | sort)

test: check ## everything, with real libvirt, QEMU and Ceph; three at a time, since most wait
	$(BIN)/pytest $(BOUNDED) -n 4 -m "slow and not libvirt and not ceph"
	$(BIN)/pytest $(BOUNDED) -n 3 --dist loadgroup --no-loadscope-reorder -m "libvirt or ceph" $(REAL)

bite: install ## plants faults in the product, and shows which test catches each: five minutes
	@$(BIN)/python tools/bite.py

chaos: install ## accidents at random on real parts, as root: MINUTES=30, and SEED=N for the same ones again
	$(BIN)/pytest -s tests/lab/chaos.py

soak: install ## accidents at random in the simulation, on all processors: HOURS=10 of a cluster, a fault every 10 s; from SEED=N on
	$(BIN)/python tools/soak.py --all --hours $(or $(HOURS),10) --jobs $$(nproc) --length 900 --density 0.1 --pace 10 $(if $(SEED),--seed $(SEED))

demo: ## a one-node cluster in the background, and a VM that really boots; NODES=3 for three nodes on Ceph
	@tools/install.sh $(if $(filter 1,$(or $(NODES),1)),demo,lab)
	@$(BIN)/python tools/demo.py start --nodes $(or $(NODES),1)

demo-stop: ## remove everything that `make demo` made
	@if [ -x $(BIN)/python ]; then $(BIN)/python tools/demo.py stop; else python3 tools/demo.py stop; fi

lab: ## machines, Ceph, libvirt and vcld in namespaces, in the background, to be broken on purpose; as root
	@tools/install.sh lab
	@tools/lab start --nodes $(or $(NODES),3) --layout $(or $(LAYOUT),separate) --ceph $(or $(CEPH),recommended)

lab-stop: ## remove everything that `make lab` made
	@tools/lab stop

clean-lab: ## end what interrupted test runs have left, by the id of the run; the next run does it too
	@tools/lab clean

packages: install ## dist/: a wheel, an sdist and a Debian package, tried on a Debian made for it; as root
	rm -rf dist
	tools/packages.sh
	VCL_PACKAGES=dist $(BIN)/pytest tests/packages/test_debian.py

clean: ## caches and build leftovers
	rm -rf build .mypy_cache .ruff_cache .pytest_cache .hypothesis *.egg-info

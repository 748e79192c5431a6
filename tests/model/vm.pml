/* One VM, its image in Ceph, two nodes and two masters: claim, bind, fence, return and live migration.

   Run it: pytest tests/model (Debian's `spin` and `gcc`). Each step below is atomic, and names the code that does it.
   Nobody has to do anything in time: a node that is frozen, cut off or late is one whose next step comes later, and
   so is a call that the hypervisor has not answered. Whoever is silent and whoever is not may be fenced.

   What holds (`Watch` and the other asserts), whatever FAULTS faults and MOVES migrations come in between:
   * at most one guest, or last write of a killed guest, can reach the image;
   * when a node claims the VM, nobody can write to it any more;
   * no copy goes on with a memory that is older than its disk;
   * when nothing is left to do, the VM runs, once, where its claim says.

   Left out: the second nets (before a start `NetworkClients.clear` shuts out who still holds the image; RBD's own
   lock), power fences, disks in files, a person's word, majorities and timers, a store that was set back. */

/* The safety steps of the product. With one at 0 it is left out, and spin finds what it is there for. */
#ifndef EPOCH
#define EPOCH 1            /* a master's writes compare the epoch: FencingWrites._commit */
#endif
#ifndef SESSION
#define SESSION 1          /* a node's writes compare its session, which a fence ends: claims.commit_claim */
#endif
#ifndef BARRED
#define BARRED 1           /* a node claims and starts nothing while fence/NODE is there: Starts.claim */
#endif
#ifndef PAUSED_FIRST
#define PAUSED_FIRST 1     /* a domain is created paused: adapters/libvirt/guests/lifecycle */
#endif
#ifndef RECORDED
#define RECORDED 1         /* the claim names its client before it runs: lifecycle._finish_start */
#endif
#ifndef KNOWN_GONE
#define KNOWN_GONE 1       /* unknown is not stopped: lifecycle._decide */
#endif
#ifndef CUT_OFF
#define CUT_OFF 1          /* a killed guest's last write is shut out first: absent.absent_claimed */
#endif
#ifndef FENCED_FIRST
#define FENCED_FIRST 1     /* a claim is taken only from who is proven fenced: steps._free */
#endif
#ifndef PROOF_ONLY
#define PROOF_ONLY 1       /* ... a node's word that it is empty counts for files only: steps._is_proven */
#endif
#ifndef EXACT
#define EXACT 1            /* each client has an entry that stays when IP:0/0 is lifted: steps.order_of */
#endif
#ifndef COVERED
#define COVERED 1          /* a proof names all clients that the claim has by then: proofs.unproven */
#endif
#ifndef EMPTY_FIRST
#define EMPTY_FIRST 1      /* IP:0/0 stays until the node has ended its guests: steps._return */
#endif
#ifndef BOTH_PROVEN
#define BOTH_PROVEN 1      /* the claim of a migration is emptied with proof for both hosts: writes.release */
#endif
#ifndef ARRIVES_PAUSED
#define ARRIVES_PAUSED 1   /* the target's copy runs once the claim is the target's: migration/resolving.passed */
#endif
#ifndef CALL_HEARD
#define CALL_HEARD 1       /* ... and only if the source heard the call succeed: migration/resolving._left_over */
#endif
#ifndef FAULTS
#define FAULTS 2
#endif
#ifndef MOVES
#define MOVES 0
#endif

#define NOBODY 2
#define other(n) (1 - n)

mtype:domain = { None, Made, Arrived, Runs };        /* Made, Arrived: paused, by a start or by a migration */
mtype:fencing = { Free, Intent, Fenced, Released, Lifted };
mtype:moving = { Stays, Copies, Resolves };
mtype:look = { Unseen, Absent, Whole, Running };

/* The store. */
byte master, bound = NOBODY, owner = NOBODY;         /* epoch, binding/VM, claim/VM */
bool started;                                        /* the claim's phase is Running */
mtype:fencing fence[2] = Free;                       /* fence/NODE */
bool over[2], back[2];                               /* session/NODE was ended by a fence; return/NODE */
mtype:moving moving = Stays;                         /* migration/ID, and its mark in the claim */
bool called, handed, cut[2];                         /* the source's side; hosts that are proven gone */
mtype:look look[2] = Unseen;                         /* what each host has said since the call was over */

/* The hosts: guests, calls that are under way, and what daemons remember. */
mtype:domain domain[2] = None;
bool up[2] = true, creating[2], resuming[2], copying, succeeded, stale;
bool committed[2], says[2], heard[2];                /* says: "nothing is left here"; heard: so the master thinks */

/* Ceph. `known`: the claim names the client; `last`: of a killed guest, a write that may still arrive. */
bool known[2], shut[2], last[2], last_known[2], barred[2], lifting[2];

byte verdict[2] = NOBODY, faults = FAULTS, moves = MOVES;

#define writes(n)  (domain[n] == Runs && !shut[n] && !barred[n])
#define arrives(n) (last[n] && !barred[n])
#define WRITERS    (writes(0) + writes(1) + arrives(0) + arrives(1))

inline vanish(n) {
  domain[n] = None; known[n] = false; shut[n] = false; resuming[n] = false; committed[n] = false
}

inline destroy(n) {
  if
  :: domain[n] == Runs && !shut[n] -> last[n] = true; last_known[n] = known[n]
  :: else
  fi;
  vanish(n)
}

inline settle(who) {
  owner = who; started = (who != NOBODY); moving = Stays; called = false; handed = false; succeeded = false;
  cut[0] = false; cut[1] = false; look[0] = Unseen; look[1] = Unseen
}

#define mine    (owner == n && moving == Stays)
#define stands  (!over[n] || !SESSION)
#define may     (over[n] -> !SESSION : (fence[n] == Free || !BARRED))
#define fenced  (over[n] || fence[n] != Free)
#define lingers (CUT_OFF && last[n])

proctype Node(byte n) {
  do
  /* Claim: absent.absent_unclaimed, Starts.claim */
  :: atomic { up[n] && owner == NOBODY && bound == n && domain[n] == None && may ->
       assert(WRITERS == 0); owner = n; started = false }
  /* Create: absent.absent_claimed, Starts.create */
  :: atomic { up[n] && mine && !started && bound == n && domain[n] == None && !creating[n] && may -> creating[n] = true }
  /* Commit: lifecycle._finish_start, Starts.commit */
  :: atomic { up[n] && mine && !started && domain[n] == Made && may && RECORDED ->
       started = true; known[n] = true; committed[n] = true }
  /* Resume: the same, Actions._resume; after a migration lifecycle._keep_running */
  :: atomic { up[n] && domain[n] == Made && !resuming[n] && (committed[n] || !RECORDED) ->
       resuming[n] = true; started = started || !RECORDED }
  :: atomic { up[n] && mine && started && domain[n] == Arrived && !resuming[n] && may -> resuming[n] = true }
  /* Destroy: lifecycle._present, _stray; nothing while a migration is open: lifecycle._migrating */
  :: atomic { up[n] && (moving == Stays || over[n]) && domain[n] != None &&
       (fenced || owner != n || bound != n || domain[n] == Made && started && !committed[n]) -> destroy(n) }
  /* CutOff, Release: absent.absent_claimed, Actions._cut_off, _release */
  :: atomic { up[n] && domain[n] == None && lingers && last_known[n] && owner == n && !over[n] -> last[n] = false }
  :: atomic { up[n] && mine && stands && !lingers && (domain[n] == None || !KNOWN_GONE) &&
       (started || bound != n || fence[n] != Free) -> owner = NOBODY; started = false }

  /* The return: Rejoin.step begins anew, then Rejoin._show writes return/NODE */
  :: atomic { up[n] && over[n] && domain[n] == None -> over[n] = false; says[n] = true; look[n] = Unseen }
  :: atomic { up[n] && !over[n] && fence[n] != Free && domain[n] == None && !back[n] -> back[n] = true; says[n] = true }
  :: atomic { up[n] && !fenced && says[n] -> says[n] = false }
  :: atomic { heard[n] != says[n] -> heard[n] = says[n] }
  /* A host that has booted lets itself in: homecoming.may_let_itself_in */
  :: atomic { !up[n] -> up[n] = true; over[n] = false; barred[n] = false }

  /* What was asked of the hypervisor and of Ceph is done now, or later */
  :: atomic { creating[n] -> creating[n] = false;
       if
       :: domain[n] == None -> domain[n] = (PAUSED_FIRST -> Made : Runs)
       :: else
       fi }
  :: atomic { resuming[n] -> assert(domain[n] != Arrived || !stale); resuming[n] = false; domain[n] = Runs }
  :: atomic { lifting[n] -> lifting[n] = false; barred[n] = false }

  /* Migration, the source: MigrationHost._call, and _say when the call is over */
  :: atomic { up[n] && moving == Copies && owner == n && !called && stands && domain[n] == Runs ->
       called = true; copying = true }
  :: atomic { up[n] && moving == Copies && owner == n && !copying && stands && (called || domain[n] != Runs) ->
       moving = Resolves; handed = succeeded }
  /* The call ends well, or with a copy that is soon too old, or with none */
  :: atomic { copying && owner == n && domain[n] == Runs && domain[other(n)] == None && up[other(n)] && moving == Copies ->
       copying = false;
       if
       :: vanish(n); domain[other(n)] = (ARRIVES_PAUSED -> Arrived : Runs); succeeded = true; stale = false
       :: domain[other(n)] = Arrived; stale = true
       fi }
  :: atomic { copying && owner == n -> copying = false }
  /* Both hosts say what they have: MigrationHost._look */
  :: atomic { up[n] && moving == Resolves && look[n] == Unseen && !cut[n] && stands && !(domain[n] == None && lingers) ->
       look[n] = (domain[n] == None -> Absent : (domain[n] == Runs -> Running : Whole)); known[n] = (domain[n] != None) }
  od
}

#define uncovered (COVERED && EXACT && (known[n] && !shut[n] || last[n] && last_known[n]))
#define proven    (fence[n] == Fenced && !uncovered || !FENCED_FIRST || heard[n] && !PROOF_ONLY)
#define holds     (owner == n && !cut[n] || moving != Stays && owner == other(n) && !cut[n])
#define gone(n)   (cut[n] || look[n] == Absent)
#define seen(n)   (cut[n] || look[n] != Unseen)

proctype Master(byte m; byte n) {                    /* master m, about node n */
  do
  /* mastership/binding: Master._bind */
  :: atomic { master == m && bound == NOBODY && fence[n] == Free -> bound = n }

  /* Intend: judging.judge_node may be wrong, and what it said is written later: FencingWrites.intend */
  :: atomic { master == m && faults && verdict[m] == NOBODY && fence[n] == Free -> faults--; verdict[m] = n }
  :: atomic { verdict[m] == n -> verdict[m] = NOBODY;
       if
       :: fence[n] == Free && (master == m || !EPOCH) ->
          assert(master == m);                       /* nobody is fenced by a master that was replaced */
          fence[n] = Intent; over[n] = true; back[n] = false; look[n] = Unseen
       :: else
       fi }
  /* Fence, Settle, BreakLocks: steps._proceed */
  :: atomic { master == m && (fence[n] == Intent || fence[n] == Fenced && uncovered) ->
       barred[n] = true; fence[n] = Fenced;
       if
       :: EXACT -> shut[n] = known[n]; last[n] = last[n] && !last_known[n]
       :: else
       fi }
  /* Release: steps._free, FencingWrites.release */
  :: atomic { master == m && fence[n] != Free && bound == n && !holds -> bound = NOBODY }
  :: atomic { master == m && fence[n] != Free && proven && holds ->
       if
       :: moving == Stays || cut[other(n)] || !BOTH_PROVEN -> settle(NOBODY)
       :: else -> cut[n] = true
       fi }
  /* Finish; Lift, Clear: steps._return */
  :: atomic { master == m && fence[n] == Fenced && bound != n && !holds -> fence[n] = Released }
  :: atomic { master == m && fence[n] == Released && (heard[n] || back[n] || !EMPTY_FIRST) ->
       lifting[n] = true; fence[n] = Lifted }
  :: atomic { master == m && fence[n] == Lifted && back[n] -> fence[n] = Free; back[n] = false }

  /* Migration from n: Open, Go, and End or Settle, migration/steps._begin, _follow, resolving.resolve */
  :: atomic { master == m && moves && mine && bound == n && started && fence[0] == Free && fence[1] == Free ->
       moves--; moving = Copies }
  :: atomic { master == m && moving == Copies && owner == n && cut[n] -> moving = Resolves }
  :: atomic { master == m && moving == Resolves && owner == n && seen(n) && seen(other(n)) ->
       if
       :: !gone(other(n)) && (!gone(n) || !handed && CALL_HEARD) -> destroy(other(n)); look[other(n)] = Unseen
       :: !gone(n) && gone(other(n)) -> settle(n)
       :: gone(n) && gone(other(n)) -> settle(NOBODY)
       :: gone(n) && !gone(other(n)) && (handed || !CALL_HEARD) -> settle(other(n)); bound = owner
       fi }
  od
}

proctype Fate(byte n) {
  do
  :: atomic { faults && up[n] -> faults--;           /* the host loses its power */
       vanish(n); up[n] = false; look[n] = Unseen; last[n] = false; creating[n] = false; says[n] = false;
       if
       :: owner == n -> copying = false; succeeded = false
       :: else
       fi }
  :: atomic { faults && up[n] && committed[n] -> faults--; committed[n] = false; look[n] = Unseen }   /* its daemon dies */
  :: atomic { faults && up[n] && owner == n && succeeded -> faults--; succeeded = false }   /* ... and heard no end */
  :: atomic { faults && domain[n] == Runs -> faults--; destroy(n) }                         /* QEMU is killed */
  :: atomic { faults && master != n -> faults--; master = n }                               /* another master */
  :: atomic { faults && bound == n && moving == Stays -> faults--; bound = other(n) }       /* the VM is to move */
  od
}

proctype Watch() {
  if
  :: WRITERS > 1 -> assert(false)
  :: timeout -> assert(writes(0) + writes(1) == 1 && writes(owner))
  fi
}

init {
  atomic {
    run Node(0); run Node(1); run Fate(0); run Fate(1); run Watch();
    run Master(0, 0); run Master(0, 1); run Master(1, 0); run Master(1, 1)
  }
}

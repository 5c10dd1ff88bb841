#!/usr/bin/env python3
"""mutants.py BUILD_DIR [TEST]: builds nodes with a defect, such as a reply before the AOF has the write. Each must fail
a simulated lab test that the real node passes, or one of the seeds. TEST selects the rows of one test.

mutants.py BUILD_DIR --apply: only checks that each row still names a test, changes its source file, and compiles."""
import functools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from tests.lib.cases import selected
from tests.table import rows as table

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN = pathlib.Path(__file__).resolve().parents[1] / "run"
IMAGE = "tests/nodesim/node.so"
SEEDS = {"seeds": ["--minutes", "4"],
         "hot": "--seeds 20 --episodes 1 --with hot,replicated,aof,stalls,tiny_sizes --without all".split(),
         "chains": "--seeds 60 --episodes 2 --replicas 3 --with replicated,promotion,lcores,stalls --without all".split(),
         "reconcile": "--seeds 4 --with reconcile --without audit".split(),
         "cuts": ["--known"]}

# The test, the source file, a text in it, and its replacement.
MUTANTS = (
    ("seeds", "aof_commit.c", "? &a->synced :", "? &a->written :"),
    ("seeds", "aof_files.c", "slice_from(text, len)) && fsync(fd) == 0", "slice_from(text, len))"),
    ("seeds", "nodes_file.c", "else if (fsync(fd) != 0)", "else if (false)"),
    ("seeds", "cluster_vote.c", "vote->frame, vote->ticket);", "vote->frame, 0);"),
    ("seeds", "replication_shared.c", "count += repl_replica_has(r, offset)", "count += repl_replica_has(r, offset / 2)"),
    ("seeds", "ids.c", "offset <= ids->second_offset", "true"),
    ("seeds", "aof.c", "(part.data + skipped)", "(part.data)"),
    ("seeds", "repl_merge.c", "(l, part->last_database)", "(l, part->first_database)"),
    ("seeds", "list_block.c", "end_name(from_head), end_name(to_head));", "end_name(from_head), end_name(from_head));"),
    ("seeds", "turn.c", "t->wanted && !t->claim", "false"),
    ("chains", "replication_link.c", "        name_follow(s, a);\n",
     "channels_hand_over(s, link); name_follow(s, a); return;"),
    ("seeds", "loop.c", "work = true;\n        lcore_read_clock(l);", "work = true;"),
    ("hot", "slot_lock.c", "        pause_before(i);\n        uint32_t state", "        return false;\n        uint32_t state"),
    ("hot", "repl_feed.c", "f->open.seq < stamp || ", ""),
    ("hot", "watch.c", "w->prev->rest_dirty = false;", "w->prev->rest_dirty = w->rest_dirty = true;"),
    ("hot", "blocking_ready.c", "block_note(arg, key, type, 0);", "if (((struct worker *)arg)->now_us % 8) block_note(arg, key, type, 0);"),
    ("cuts", "cluster_exchange.c", "if (h->records_digest == 0)", "if (true)"),
    ("cuts", "cluster_reach.c", "usable ? n->inbound : NULL", "NULL"),
    ("cuts", "cluster_failure.c", "!cluster_may_be_quorum(c, may_suspect, n)", "false"),
    ("cuts", "cluster_vouch.c", "cluster_is_quorum(c, has_vouched, &epoch)", "false"),
    ("cuts", "cluster_candidacy.c", "!cluster_is_quorum(c, candidacy_may_get_vote, NULL)", "false"),
    ("cuts", "cluster_manual.c", "candidates <= 1 || silent == 0", "true"),
    ("cuts", "absent_replicas.c", "node_has(n, BUS_NODE_PFAIL) && !n->handover.unable", "false"),
    ("reconcile", "reconcile_plan.c", "if (from > to + 1)", "if (from > to)"),
    ("reconcile", "tool_options.c", "o->allow_eviction |= id == OPT_ALLOW_EVICTION;", "o->allow_eviction = true;"),
    ("reconcile_resize deposed_primary_returns", "reconcile_plan.c", "n->is_deposed && ", "false && "),
    ("standby_history migration_in_lost_tail", "standby_guard.c", "lacks_tail && tail", "false && tail"),
    ("durable power_cuts", "aof_commit.c", "? &a->synced :", "? &a->written :"),
    ("durable power_cuts", "aof_sync.c", "sync_end(a, s->point,", "sync_end(a, (struct aof_point){a->fd_size, a->log.offset},"),
    ("durable overlapping_syncs", "aof_syncer.c", "s->point = point;", "s->point = all->ring[all->first].point = point;"),
    ("durable power_cuts", "gate_burst.c", "!w->repl->gated_reads ||", "true ||"),
    ("durable power_cuts", "gate_messages.c", "!gate_holds_reads(w) ||", "m->kind == MESSAGE_EVENT ||"),
    ("durable power_cuts", "gate_messages.c", "aof != AOF_HOLD_SYNCED", "aof == AOF_HOLD_SYNCED"),
    ("durable write_before_reply", "gate_policy.c", "|| g->aof != AOF_HOLD_NONE", "|| g->aof == AOF_HOLD_SYNCED"),
    ("durable observers", "gate_admit.c", "i < c->key_count; i++", "i < c->key_count; i += 2"),
    ("durable observers", "replica_link.c", "gets_unsynced_log(link) ?", "!gets_unsynced_log(link) ?"),
    ("durable full_resync", "replica_link.c", "link->payload_log_end = repl", "link->payload_log_end = 0 * repl"),
    ("durable kinds_of_writes", "follower_apply.c", "repl_pending_applied(f->worker, NULL);", "return;"),
    ("lost_files deleted", "aof_watch.c", "us >= PATH_CHECK_US)", "us >= 8 * PATH_CHECK_US)"),
    ("lost_files other_names", "aof_watch.c", "checksum == a->manifest_checksum", "true"),
    ("durable_cluster overlap", "follower.c", "aof_durable_await(f->worker,", "("),
    ("durable_cluster moving_slot", "redirect.c", "gate_reveals_keys(r->call->worker);", ""),
)


def run(command, **options):
    return subprocess.run(command, cwd=BUILD, check=True, **options)


@functools.cache
def link_command():
    return shlex.split(run(["ninja", "-t", "commands", "-s", IMAGE], capture_output=True, text=True).stdout)


@functools.cache
def compile_commands():
    """Benchmarks compile some of the node's files again, into libraries that the node does not link."""
    entries = json.loads((BUILD / "compile_commands.json").read_text())
    return [entry for entry in entries if entry["output"].partition(".a.p/")[0] + ".a" in link_command()]


def mutate(directory, name, text, replacement):
    """Writes the mutated source file into the directory. Returns the command that compiles it, without an output."""
    entries = [entry for entry in compile_commands() if entry["file"].endswith("/" + name)]
    assert len(entries) == 1, "the node's libraries have %d files named %s" % (len(entries), name)
    source = (BUILD / entries[0]["file"]).read_text()
    assert text in source, "%s no longer contains %r" % (name, text)
    (directory / name).write_text(source.replace(text, replacement))
    compiler = shlex.split(entries[0]["command"])
    # A mutant may cause warnings. The call of a renamed function would link, and fail only when the node runs.
    return [*compiler[:compiler.index("-MD")], "-Wno-error", "-Werror=implicit-function-declaration", "-c", directory / name]


def compile_quietly(command):
    done = subprocess.run(command, cwd=BUILD, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 0, "a mutant does not compile:\n" + done.stderr


def build(directory, *mutant):
    """The mutated object precedes the libraries, so the linker ignores the original."""
    compile_quietly([*mutate(directory, *mutant), "-o", directory / "mutant.o"])
    linker = link_command()
    at = linker.index(IMAGE)
    run([*linker[:at], directory / "node.so", directory / "mutant.o", *linker[at + 1:]])


def check_that_all_apply():
    rows = table.load()
    for test, *mutant in MUTANTS:
        if test not in SEEDS:
            name, case = test.split()
            script, = rows["nodesim/" + name].files.values()
            assert re.search(rf"^def {case}\(", script.read_text(), re.M), "%s no longer has the case %s" % (script, case)
        with tempfile.TemporaryDirectory() as directory:
            compile_quietly([*mutate(pathlib.Path(directory), *mutant), "-fsyntax-only"])
    print("all %d mutants apply" % len(MUTANTS))


def main():
    survivors = 0
    tests = selected([test for test, *_ in MUTANTS], sys.argv[2:])
    for test, *mutant in MUTANTS:
        if test not in tests:
            continue
        with tempfile.TemporaryDirectory() as directory:
            build(pathlib.Path(directory), *mutant)
            os.symlink(BUILD / "tests/nodesim/lab.so", directory + "/lab.so")
            program = shutil.copy(BUILD / "tests/nodesim" / ("cutsim" if test == "cuts" else "nodesim"), directory)
            command = [program, *SEEDS[test]] if test in SEEDS else [RUN, *f"nodesim/{test}".split()]
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                  env={"SLOTWIRE_SEED": "1", **os.environ, "SLOTWIRE_NODESIM": directory})
        failures = [line for line in done.stdout.splitlines() if line.startswith(("tests.lib.cluster.Failed: ", "FAILED ("))]
        print("%s: %s\n    %s" % (mutant[0], mutant[2], failures[0] if failures else "SURVIVED"), flush=True)
        survivors += not failures
    sys.exit(survivors)


if sys.argv[2:] == ["--apply"]:
    check_that_all_apply()
else:
    main()

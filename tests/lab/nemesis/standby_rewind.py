"""standby_rewind.py ROUNDS ACTIVE STANDBY, where a site is SHARDS,REPLICAS,PERSISTENCE. standby_rewind_run.py starts it.

In each round, nodes of either site restart from earlier states of their files, between planned changes and often while the
link is down. Then the standby must follow again or halt, and the operator follows the advice of diagnose.
standby_rewind_checker.py judges the result."""
import itertools
import random
import re
import sys
import time
from collections import Counter
from contextlib import ExitStack, suppress

from tests.lab.nemesis.shards import RECOVERY_SECONDS, UNAVAILABLE, address, call, eventually, fields, require
from tests.lab.nemesis.standby_rewind_advice import AT_RISK, AWAIT_HALT, Advice, must, open_slots, slots_in, snapshot, tool
from tests.lab.nemesis.standby_rewind_checker import ANOMALIES, EMPTY, Claim, Crash, Halt, Ledger, Recovery, Rewind, Sighting, check
from tests.lab.nemesis.standby_rewind_data import Data, readable_states, states_in_file
from tests.lab.nemesis.standby_rewind_site import DATA, RANGE_OF, STATE, TAGS, RewindSite, put_files
from tests.lib.cluster import Failed, Ours, end_with
from tests.lib.partition import dropping
from tests.lib.seed import default_seed
from tests.lib.sites import DURABLE, NODES
from tests.nodesim.lab import files

FAILOVER_TAIL_SECONDS, AOF_TAIL_SECONDS = 6, 2  # the bounds in docs/operations/standby.md
PATIENCE_SECONDS = 3  # for which the operator waits for a failover
FEED_SECONDS = 0.7  # after which a working feed has delivered a write, even if no replica has acknowledged it
PERSISTENCE = {"rdb": ("save 3600 1",), "everysec": ("appendonly yes",), "always": ("appendonly yes", "appendfsync always"),
               "sync": DURABLE}
# What a node finds when it restarts. "state" is nodes.conf.
FILES = "current", "current", "old data", "old data", "old data", "old state", "old data and state", "no data", "nothing"


def report(text):
    print("%.3f %s" % (time.monotonic(), text), flush=True)


class Run:
    def __init__(self, descriptions):
        self.rng, self.tally, free = random.Random(default_seed()), Counter(), [node.number for node in NODES]
        sites, self.may_save = [], self.rng.random() < 0.85
        limit = () if self.may_save else ("site-saved-copies-limit 0",)
        for description in descriptions:
            shards, replicas, persistence = description.split(",")
            nodes = [free.pop(0) for _ in range(int(shards) * (1 + int(replicas)))]
            report("nodes %s: %s shards, %s" % (nodes, shards, persistence))
            sites.append(RewindSite(nodes, int(shards), PERSISTENCE[persistence] + limit))
        (self.active, self.standby), (self.spare,) = sites, free
        self.ledger = Ledger(RANGE_OF)
        self.data = Data(self.rng, self.ledger)
        self.outage, self.round_at, self.equal_at, self.has_replaced = None, 0, 0, False
        self.forked_at = 0  # the last step that may have started a new replication ID
        self.unclaimed_copies = []  # what has survived the current crash in slots that no node claimed

    def observe(self):
        return self.data.observe(self.standby)

    def follow(self, *options):
        must("follow", *self.standby.addresses(), "--source", self.active.addresses()[0], "--yes", *options)

    # ---- steps that lose nothing ----

    def write(self):
        self.data.write(self.active)
        time.sleep(0.1)
        self.observe()

    def copy_files(self):
        """Writes follow, because a snapshot that lacks only heartbeats looks like any other old one."""
        report("copy all files")
        for site in self.active, self.standby:
            site.copy_files(self.rng, self.equal_at)
        self.write()

    def cut_link(self):
        report("cut the link")
        self.outage, sides = ExitStack(), [list(self.active.nodes), list(self.standby.nodes)]
        self.outage.enter_context(dropping("wan", [sides, sides[::-1]]))

    def restore_link(self):
        if self.outage:
            report("restore the link")
            self.outage.close()
            self.outage = None

    def wait(self):
        time.sleep(self.rng.choice([1, 2, FAILOVER_TAIL_SECONDS + 2]))
        self.write()

    def fail_over(self):
        site = self.rng.choice([self.active, self.active, self.standby])
        replicas = [node for shard in site.shards for node in shard.nodes[1:]]
        if replicas:
            node = self.rng.choice(replicas)
            report("fail over to node %d" % node)
            site.fail_over(node)
            self.forked_at = time.monotonic()

    def move_slots(self):
        site = self.rng.choice([self.active, self.active, self.standby])
        donor = max(site.shards, key=lambda shard: len(shard.probes))
        if len(site.shards) > 1:
            probe, target = self.rng.choice(donor.probes), self.rng.choice([s for s in site.shards if s is not donor]).nodes[0]
            report("move %s to node %d" % (RANGE_OF[probe], target))
            site.move(probe, target)

    def restart(self):
        node = self.rng.choice(self.active.nodes)
        report("restart node %d gracefully" % node)
        self.crash(self.active, {node: "current"}, "stop")

    def replace_machine(self):
        """The standby must still know the address of some other node."""
        if len(self.active.nodes) == 1 or self.has_replaced:
            return
        old, self.has_replaced = self.rng.choice(self.active.nodes), True
        report("replace node %d with node %d" % (old, self.spare))
        sides = [[self.spare], list(self.standby.nodes)]
        if self.outage:
            self.outage.enter_context(dropping("spare", [sides, sides[::-1]]))
        for crash in self.ledger.crashes:
            crash.loses_witness |= old in crash.restarted  # only its nodes.conf has the record of that restart
        self.active.replace(old, self.spare)
        self.spare, self.forked_at = old, time.monotonic()

    def switch_over(self):
        must("switchover", *self.standby.addresses(), "--yes")
        self.active, self.standby = self.standby, self.active
        self.settle()

    # ---- restarts ----

    def strike(self):
        site = self.rng.choice([self.active, self.active, self.active, self.standby])
        if site is self.active and site.has_aof and self.rng.random() < 0.6:
            time.sleep(AOF_TAIL_SECONDS + 0.1)
            self.write()
        shards = site.shards if self.rng.random() < 0.15 else [self.rng.choice(site.shards)]
        victims = {}
        for shard in shards:
            nodes = shard.nodes if self.rng.random() < 0.6 else [self.rng.choice(shard.nodes)]
            # The manual's recovery needs a majority of the shards, and a site that has lost every nodes.conf is another one.
            victims.update({node: self.rng.choice([kind for kind in FILES if kind != "nothing" or len(shards) == 1])
                            for node in nodes})
        if len(victims) == len(site.nodes) and set(victims.values()) == {"nothing"}:
            victims[self.rng.choice(site.nodes)] = "no data"
        self.crash(site, victims, self.rng.choice(["kill", "power_cut", "stop"]))

    def strike_during_move(self):
        """The probes of a range move key by key, and nodes at either end lose their data. The move is completed or aborted."""
        site = self.active
        if len(site.shards) == 1 or site.synchronous:  # which refuses SETSLOT
            self.strike()
            return
        source = max(site.shards, key=lambda shard: len(shard.probes))
        target, slots = self.rng.choice([s for s in site.shards if s is not source]), RANGE_OF[self.rng.choice(source.probes)]
        probes, completes = sorted(probe for probe in TAGS if probe in slots), self.rng.random() < 0.7
        report("move %s key by key to node %d, and %s" % (probes, target.nodes[0], "complete that" if completes else "abort"))
        time.sleep(FEED_SECONDS)
        site.begin_by_key(self.rng, probes, target.nodes[0])
        time.sleep(self.rng.choice([0, 1, FAILOVER_TAIL_SECONDS + 2]))
        shard = self.rng.choice([target, target, source])
        nodes = shard.nodes if self.rng.random() < 0.6 else shard.nodes[:1]
        self.tally["crashes during a move"] += 1
        self.crash(site, {node: self.rng.choice(["current", "old data", "no data"]) for node in nodes},
                   self.rng.choice(["kill", "power_cut"]), moving=probes,
                   when_serving=lambda: site.end_by_key(probes, target.nodes, completes))

    def depose(self):
        """A primary of the active site dies while its replicas lag, by less or more than the bound."""
        shard = self.rng.choice(self.active.shards)
        if len(shard.nodes) == 1:
            return
        sides, seconds = [shard.nodes[:1], shard.nodes[1:]], self.rng.choice([0, 1, FAILOVER_TAIL_SECONDS + 2])
        report("cut node %d off from its replicas for %d s" % (shard.nodes[0], seconds))
        self.data.write(self.active)
        with ExitStack() as lag:
            lag.enter_context(dropping("lag", [sides, sides[::-1]]))
            for pause in seconds, 0:
                self.data.write(self.active)
                time.sleep(pause)
            time.sleep(FEED_SECONDS)
            self.crash(self.active, {shard.nodes[0]: self.rng.choice(["current", "no data"])}, "kill", lag.close)

    def change_files(self, site, node, kind):
        """Returns the time since which the files know of no loss, whether nodes.conf has lost a part of the history, and whether
        the data is from before a fork."""
        copies = [copy for copy in site.copies[node] if copy.has_valid_state or "state" not in kind]
        if kind == "nothing":
            self.data.remove_saved_files([node])
            site.erase(node)
        elif kind == "no data":
            put_files(node, DATA, {})
        elif kind != "current" and copies:
            copy = self.rng.choice(copies[-3:] + copies)
            put_files(node, DATA * ("data" in kind) + STATE * ("state" in kind), copy.files)
            report("  node %d has its files of %.3f" % (node, copy.time))
            return copy.since, "state" in kind and copy.time < site.repaired_at, "data" in kind and copy.time < self.forked_at
        since = 0 if kind == "current" and not site.has_aof else self.equal_at
        return since, kind == "nothing" and self.equal_at < site.repaired_at, False

    def crash(self, site, victims, action, while_down=lambda: None, moving=(), when_serving=lambda: None):
        """Ends the nodes with that action of the lab, gives each its kind of files, and restores the service. The moving probes
        may have keys on those nodes too."""
        report("%s at the %s site: %s" % (action, "active" if site is self.active else "standby", victims))
        self.observe()
        self.data.read_saved_files(self.standby)
        struck = [shard for shard in site.shards if victims.keys() & set(shard.nodes)]
        for node in victims:
            Ours(node).lab(action)
        ended_at = time.monotonic()
        while_down()
        time.sleep(0.05)  # the test's view of the disks then shows the result of a power cut
        if site is self.active:
            self.observe()
        held, written = dict(self.data.held), dict(self.data.written)
        changes = {node: self.change_files(site, node, kind) for node, kind in victims.items()}
        since = min(since for since, _, _ in changes.values())
        amnesiacs = {node for node, (_, has_forgotten, _) in changes.items() if has_forgotten}
        unrelated = {node for node, (_, _, skips_fork) in changes.items() if skips_fork}
        for node in self.rng.sample(list(victims), len(victims)):
            time.sleep(self.rng.choice([0, 0, 0.3, 2.5]))
            Ours(node).launch()
        self.tally.update("restarts with " + kind for kind in victims.values())
        if site is self.standby:
            is_lossless = action == "stop" and set(victims.values()) == {"current"}
            probes = {probe for shard in struck if shard.nodes[0] in victims and not is_lossless for probe in shard.probes}
            self.ledger.rewinds.append(Rewind(ended_at, probes, since))
            self.data.held = {probe: state for probe, state in held.items() if probe not in probes}
            self.restore_service(site, [])
        else:
            probes = [[*(probe for probe in shard.probes if probe not in moving), *moving] for shard in struck]
            crashes = [Crash(ended_at, {probe: written[probe] for probe in own},
                             {probe: held[probe] for probe in own if probe in held},
                             dict.fromkeys(own, EMPTY),
                             imported={probe: at for probe, at in site.moved.items() if probe in own},
                             loses_witness=not amnesiacs.isdisjoint(shard.nodes),
                             skips_fork=not unrelated.isdisjoint(shard.nodes),
                             restarted=victims.keys() & set(shard.nodes))
                       for shard, own in zip(struck, probes)]
            self.ledger.crashes += crashes
            crashes = self.restore_service(site, crashes)
            when_serving()
            self.complete(crashes, victims)
        site.make_whole()
        self.forked_at = time.monotonic()
        self.write()

    def complete(self, crashes, victims):
        """Enters what has survived the crashes."""
        states = self.data.read_source(self.active)
        self.ledger.claims.append(Claim(self.unclaimed_copies, states))
        self.unclaimed_copies = []
        for crash in crashes:
            crash.survived = {probe: states[probe] for probe in crash.survived}
            self.tally["losses"] += crash.survived != crash.written
            heir = self.active.shard_of(next(iter(crash.survived))).nodes[0]
            if set(crash.survived.values()) == {EMPTY}:
                continue
            if heir not in victims:
                crash.tail_seconds = FAILOVER_TAIL_SECONDS
            elif self.active.has_aof and victims[heir] != "no data":
                crash.tail_seconds = AOF_TAIL_SECONDS  # a copy that recent equals an AOF without its end

    def read_unclaimed(self, slots):
        """Notes the primaries' states before the advice can lose them. One in an open slot may predate the slot's migration, so
        it counts only if it is the latest."""
        for node in self.active.members():
            with suppress(*UNAVAILABLE):
                if call(node, "ROLE")[0] != b"master" or call(node, "DBSIZE") == 0:
                    continue
                opened = set(map(int, open_slots(node)))
                for probe, state in states_in_file(snapshot(node)).items():
                    is_doubted = not opened.isdisjoint(RANGE_OF[probe]) and (state == EMPTY or state != self.data.written[probe])
                    if probe in slots and not is_doubted:
                        self.unclaimed_copies.append(Sighting(time.monotonic(), probe, state))

    def restore_service(self, site, crashes):
        """Follows diagnose until every slot is served. Returns the crashes whose slots it has not restored from the standby."""
        end, advice_at = time.monotonic() + RECOVERY_SECONDS, time.monotonic() + PATIENCE_SECONDS
        attempts = itertools.count()
        while True:
            try:
                site.shards = site.serving_shards()
                self.restore_role(site)
                return crashes
            except UNAVAILABLE as obstacle:
                if time.monotonic() > end:
                    raise Failed("the advice does not restore the service: %r" % obstacle) from None
            time.sleep(0.2)
            if time.monotonic() < advice_at:
                continue
            with suppress(*UNAVAILABLE):
                if site.meet(site.members()):  # an old nodes.conf may lack some of them
                    time.sleep(PATIENCE_SECONDS)
            advice = Advice(site, next(attempts))
            if not advice.adoption:
                advice.take_step()
            elif "from the standby" in advice.output and not self.outage and self.is_complete() and self.rng.random() < 0.7:
                self.recover(advice)
                crashes, self.unclaimed_copies = [], []
            else:
                if site is self.active and advice.unclaimed:
                    self.tally["claims"] += 1
                    self.read_unclaimed(advice.unclaimed)
                for line in advice.adoption:
                    self.run_advice(site, line)
            advice_at = time.monotonic() + PATIENCE_SECONDS

    def restore_role(self, site):
        """A site whose nodes all have a nodes.conf from before a switchover has its former role."""
        roles = site.roles()
        require(len(roles) == 1, "the nodes have the roles %s" % roles)
        if site is self.active and roles != {"active"}:
            self.tally["forced promotions"] += 1
            must("promote", *site.addresses(), "--force", "--accept-loss", "--yes")
        elif site is self.standby and roles <= {"active", "fenced"} and not self.outage:
            self.tally["failbacks"] += 1
            self.follow()

    # ---- the standby's answer ----

    def run_advice(self, site, line):
        new = min(site.strangers, default=None)
        Advice.run(line, address(new) if new else "NEW")
        if "ACCEPT-LOSS" in line:
            site.strangers.remove(new)

    def is_complete(self):
        return len(self.observe()) == len(TAGS)

    def site_fields(self):
        return [fields(node, "INFO", "site") for node in self.standby.nodes]

    def is_halted(self):
        return all(state.get("site_role") == "halted" and state.get("site_lost_slots_complete") != "0" for state in self.site_fields())

    def recorded_slots(self):
        return slots_in(",".join(fields(shard.nodes[0], "INFO", "site").get("site_lost_slots", "") for shard in self.standby.shards))

    def await_halt(self, source):
        """Returns the recorded slots. The standby may notice the losses of several shards one after the other."""
        eventually("the standby halts", lambda: require(self.is_halted(), "it does not"))
        self.data.read_saved_files(self.standby)
        end = time.monotonic() + 2 * FAILOVER_TAIL_SECONDS
        self.ledger.halts.append(None)
        while True:
            held, recorded = self.observe(), self.recorded_slots()
            self.ledger.halts[-1] = Halt(time.monotonic(), self.equal_at, recorded, held, source)
            if "missing_slots" not in check(self.ledger) or time.monotonic() > end:
                self.judge()
                return recorded
            time.sleep(1)

    def recover(self, advice, recorded=None):
        """Runs the whole procedure. With a lost shard, the standby halts only in its course."""
        held, old_files = self.observe(), files.tool_files()
        named = re.search(r"To recover the slots (\S+) from the standby", advice.output)
        if advice.status != AT_RISK or not named:
            raise Failed("diagnose exits with %d, and advises no recovery" % advice.status)
        # Without a quorum, the surviving shards are unreadable too.
        lost = slots_in(named[1])
        before = {probe: EMPTY if probe in lost else state for probe, state in self.data.written.items()}
        before.update(readable_states(self.active))
        if recorded and lost > recorded:  # a halted standby goes on checking its source
            recorded = self.await_halt(before)
            if recorded > lost:
                self.recover(Advice(self.active), recorded)
                return
        for line in advice.procedure:
            if line == AWAIT_HALT:
                recorded = self.await_halt(before)
                if recorded > lost:
                    time.sleep(PATIENCE_SECONDS)  # all nodes must know the new owner
                    self.recover(Advice(self.active), recorded)
                    return
            else:
                self.run_advice(self.active, line)
        if lost != recorded:
            raise Failed("diagnose names other slots than the recorded ones: " + named[1])
        backups = [states_in_file(content) for path, content in files.tool_files().items()
                   if path.endswith(".rdb") and path not in old_files]
        self.ledger.recoveries.append(Recovery(recorded, held, before, self.data.read_source(self.active), backups))
        self.tally["recoveries"] += 1
        self.settle()

    def resolve_unsaved(self, advice):
        """The standby could not prove anything, so the active site must stay as it is."""
        has_restarted = any(event.time >= self.round_at for event in self.ledger.crashes + self.ledger.rewinds)
        if self.may_save or not (has_restarted or self.active.moved):
            raise Failed("the standby has halted for a copy that it could save, or did not need")
        if [line.split()[:3] for line in advice.procedure] != [["slotwire", "cluster", "follow"]]:
            raise Failed("without a proven loss, diagnose advises %s" % advice.procedure)
        self.tally["halts without a copy"] += 1
        self.run_advice(self.active, advice.procedure[0])

    def resolve_halt(self):
        if not self.recorded_slots():
            advice = Advice(self.active)
            if not self.recorded_slots():  # the standby may have proved a loss meanwhile
                self.resolve_unsaved(advice)
                return
        self.tally["halts"] += 1
        recorded = self.await_halt(dict(self.data.written))
        if tool("site-status", *self.standby.addresses())[0] == 0:
            raise Failed("site-status passes at a halted site")
        choice = self.rng.random()
        if choice < 0.7 and self.is_complete():
            self.recover(Advice(self.active), recorded)
        elif choice < 0.85:
            self.follow()
        else:
            self.ledger.accepted += [Sighting(time.monotonic(), *entry) for entry in self.data.held.items()]
            self.follow("--replace")

    def follows(self, since_ms):
        return all(state.get("site_role") == "standby" and int(state["site_data_time_ms"]) > since_ms
                   and state["site_link_up"] == "1" for state in self.site_fields())

    def await_answer(self):
        """Waits until the standby is current or has halted. Returns whether it has halted."""
        since_ms, end = time.time() * 1000, time.monotonic() + RECOVERY_SECONDS
        while not (halted := self.is_halted()) and not self.follows(since_ms):
            if time.monotonic() > end:
                raise Failed("the standby neither follows nor halts: %s" % [s.get("site_error") for s in self.site_fields()])
            time.sleep(0.3)
            with suppress(*UNAVAILABLE):
                self.restore_role(self.standby)
        self.observe()
        return halted

    def settle(self):
        """Judges everything so far. The standby must follow now."""
        if self.await_answer():
            raise Failed("the standby has halted again")
        eventually("the sites are equal", lambda: require(self.observe() == self.data.written, "they differ"))
        self.data.read_saved_files(self.standby)
        self.judge()
        eventually("the standby reports its saved files", self.reports_saved_files)
        self.tally["saved files"] += len(self.data.files)
        self.data.remove_saved_files(self.standby.nodes)
        for site in self.active, self.standby:
            site.moved.clear()
        self.equal_at, self.has_replaced = time.monotonic(), False
        self.ledger.settled.append(self.equal_at)

    def reports_saved_files(self):
        for node, count in Counter(node for node, _ in self.data.files).items():
            require(fields(node, "INFO", "site").get("site_saved_copies") == str(count), "node %d does not" % node)

    def judge(self):
        found = check(self.ledger)
        if found:
            raise Failed("; ".join("%s (%s): %s" % (name, ANOMALIES[name], places[:2]) for name, places in sorted(found.items())))

    # ---- the run ----

    def begin(self):
        self.data.write(self.active)
        self.follow()
        self.settle()

    def round(self):
        planned = self.copy_files, self.copy_files, self.wait, self.fail_over, self.move_slots, self.restart, self.replace_machine
        losses = self.rng.choices([self.strike, self.strike_during_move, self.depose], [4, 3, 1], k=self.rng.choice([0, 1, 1, 1, 2]))
        steps = losses + self.rng.sample(planned, self.rng.randint(1, 3)) + [self.cut_link] * (self.rng.random() < 0.6)
        self.rng.shuffle(steps)
        self.round_at = time.monotonic()
        if self.rng.random() < 0.1:
            self.switch_over()
        self.write()
        self.copy_files()
        for step in steps:
            step()
        self.restore_link()
        if self.await_answer():
            self.resolve_halt()
        self.settle()
        eventually("site-status passes", lambda: require(tool("site-status", *self.standby.addresses())[0] == 0, "it does not"))

    def explain_failure(self):
        for node in self.active.nodes + self.standby.nodes:
            with suppress(*UNAVAILABLE):
                print("--- node %d:" % node, *call(node, "CLUSTER", "SITE", "STATUS", timeout=1).decode().split())
                print(call(node, "CLUSTER", "NODES", timeout=1).decode(), end="")
                print("breaks:", fields(node, "CLUSTER", "SITEINFO", "HISTORY").get("breaks"), flush=True)


def main():
    rounds, *descriptions = sys.argv[1:]
    run = Run(descriptions)
    try:
        run.begin()
        for number in range(1, int(rounds) + 1):
            report("round %d" % number)
            run.round()
    except Exception as error:
        run.explain_failure()
        print("FAILED: %s" % error, flush=True)
        raise
    print("passed with " + ", ".join("%s: %d" % entry for entry in sorted((+run.tally).items())))


end_with(main)

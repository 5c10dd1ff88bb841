#!/usr/bin/env python3
"""Checks the Promela models of failover, synchronous replication, resuming, the voter set, ACCEPT-LOSS and the switchover.

Each configuration must be searched completely without a violation, each REACHED state must occur in one of them, and
each mutant must violate the property that its rule protects.
"""
import argparse
import os
import pathlib
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
from tests.model.verifier import Inconclusive, Verifier

HERE = pathlib.Path(__file__).resolve().parent


def shard(**changes: int) -> dict:
    bounds = {
        "NODES": 2,        # in the shard; at most 3
        "LISTS": 1,        # witness lists that the primary cycles through; at most 3
        "LIST_SIZE": 1,    # 1 or 3
        "LIST_SHIFT": 1,   # how many witnesses a change replaces
        "ELECTIONS": 2,    # ballots after the initial term; at most 3
        "PROPOSALS": 0,    # records, apart from the first one of each term; at most 7
        "DATA_LOSSES": 0,  # restarts without data and full resyncs; restarts with data are unlimited
        # Switches.
        "WRITES": 1, "JOINS": 1, "LEASES": 0, "RESYNCS": 0, "SPREAD": 0, "SWITCH_OFF": 0,
    }
    assert changes.keys() <= bounds.keys()
    bounds.update(changes)
    return {**bounds, "WITNESS_COUNT": bounds["LIST_SIZE"] + (bounds["LISTS"] - 1) * bounds["LIST_SHIFT"]}


def voters(**changes: int) -> dict:
    bounds = {
        "LISTS": 2, "LIST_SIZE": 1, "LIST_SHIFT": 1,  # as above; at most 5 nodes in all
        "BALLOTS": 1,
        "ELECTIONS": 0,
        "LOSSES": 0,
        "PROPOSERS": 0b11111, "CANDIDATES": 0b11111,  # sets of nodes
        # Switches.
        "IMPLICIT": 0, "SPREAD": 1, "FORCES": 0,
    }
    assert changes.keys() <= bounds.keys()
    bounds.update(changes)
    return {**bounds, "NODES": bounds["LIST_SIZE"] + (bounds["LISTS"] - 1) * bounds["LIST_SHIFT"]}


def site(**changes: int) -> dict:
    bounds = {
        "SHARD": 0b0011, "VOTERS": 0b1011,  # sets of nodes; node 3 is the arbiter
        "STOPS": 2,     # changes of the reachable nodes before the command
        "RESTARTS": 1,  # with an incomplete or empty dataset
        # Switches.
        "SYNCHRONOUS": 0, "RESTORES": 0,
    }
    assert changes.keys() <= bounds.keys()
    return {**bounds, **changes}


def election(**changes: int) -> dict:
    bounds = {
        "SHARDS": 3, "EPOCHS": 2,  # at most 5 and 3
        "CANDIDATES": 0b111, "DOUBTERS": 0b111,  # sets of shards; only the doubters ask for vouches
        "FOREIGN": 0,  # the primaries that are Redis or Valkey nodes
        # Switches. With CHAIN, two shards have elections before the last epoch.
        "FORCES": 0, "CHAIN": 0,
    }
    assert changes.keys() <= bounds.keys()
    return {**bounds, **changes}


EVERYTHING = {"DATA_LOSSES": 1, "LEASES": 1, "RESYNCS": 1}

# For each model: the configurations of every run, and those that --long adds.
CONFIGURATIONS = {
    "sync_replication": ({
        "pair": shard(PROPOSALS=2, SPREAD=1, **EVERYTHING),
        "trio": shard(NODES=3, ELECTIONS=1, PROPOSALS=1, **EVERYTHING),
        "rivals": shard(NODES=3, LEASES=1),
        "majorities": shard(LIST_SIZE=3, PROPOSALS=1, LEASES=1),
        "new_voter": shard(LISTS=2, LIST_SIZE=3, ELECTIONS=1, PROPOSALS=3, JOINS=0),
        "two_changes": shard(LISTS=3, PROPOSALS=4, JOINS=0),
        "switch_off": shard(LIST_SIZE=3, ELECTIONS=1, PROPOSALS=3, SWITCH_OFF=1),
    }, {
        "pair_with_majorities": shard(LIST_SIZE=3, PROPOSALS=2, **EVERYTHING),
        "trio_with_majorities": shard(NODES=3, LIST_SIZE=3, ELECTIONS=1, PROPOSALS=1, **EVERYTHING),
        "stale_candidates": shard(LISTS=2, PROPOSALS=3, JOINS=0, SPREAD=1),
        "switch_off_with_spread": shard(LIST_SIZE=3, ELECTIONS=1, PROPOSALS=3, SWITCH_OFF=1, SPREAD=1),
        "rivals_with_data_loss": shard(NODES=3, PROPOSALS=1, DATA_LOSSES=1, JOINS=0, LEASES=1),
        "three_elections": shard(ELECTIONS=3, PROPOSALS=2, **EVERYTHING),
        "new_voter_two_elections": shard(LISTS=2, LIST_SIZE=3, PROPOSALS=2, JOINS=0),
        "new_voter_with_leases": shard(LISTS=2, LIST_SIZE=3, ELECTIONS=1, PROPOSALS=3, **EVERYTHING),
    }),
    "switch_on": ({
        "three_voters": {"VOTERS": 3, "OUR_VOTERS": 3},
        "mixed_voters": {"VOTERS": 5, "OUR_VOTERS": 3},
        "seven_voters": {"VOTERS": 7, "OUR_VOTERS": 5},
    }, {}),
    # TERMS is at most 3. CHANGES are joins and removals.
    "resume": ({
        "two_copies": {"NODES": 2, "TERMS": 3, "WRITES": 3, "CRASHES": 3, "CHANGES": 3},
        "three_copies": {"NODES": 3, "TERMS": 3, "WRITES": 2, "CRASHES": 3, "CHANGES": 1},
    }, {}),
    "voters": ({
        "concurrent_changes": voters(LISTS=3, BALLOTS=3),
        "replace_two_of_three": voters(LIST_SIZE=3, LIST_SHIFT=2, LOSSES=1, PROPOSERS=0b10001),
        "change_and_elections": voters(LISTS=3, ELECTIONS=2),
        "site_elections": voters(LIST_SIZE=3, ELECTIONS=2, PROPOSERS=0b0010, CANDIDATES=0b1001, SPREAD=0),
        "implicit_and_back": voters(LISTS=3, BALLOTS=3, IMPLICIT=1, LOSSES=1),
        "survivor": voters(LISTS=3, BALLOTS=2, LOSSES=2, FORCES=1),
    }, {
        "concurrent_majorities": voters(LIST_SIZE=3, LIST_SHIFT=2, BALLOTS=2, PROPOSERS=0b10001),
        "survivor_of_three": voters(LIST_SIZE=3, BALLOTS=2, LOSSES=2, FORCES=1),
    }),
    "election": ({
        "three_shards": election(),
        "manual_failover": election(FORCES=1),
        "five_shards": election(SHARDS=5, CANDIDATES=0b101, DOUBTERS=0b100, FORCES=1),
        "foreign_voter": election(FOREIGN=0b010, CANDIDATES=0b101, DOUBTERS=0b101),
        "two_replacements": election(EPOCHS=3, CHAIN=1, DOUBTERS=0b100),
        "manual_failovers": election(EPOCHS=3, DOUBTERS=0b100, FORCES=1),
    }, {}),
    # STALE is a set of nodes. Without MESH, the other voters have no links among themselves.
    "failure": ({
        "every_cut": {"VOTERS": 3, "MESH": 1, "STALE": 0b1111, "RESIGNS": 0},
        "four_voters": {"VOTERS": 4, "MESH": 0, "STALE": 0b10010, "RESIGNS": 0},
        "resignation": {"VOTERS": 3, "MESH": 1, "STALE": 0b1000, "RESIGNS": 1},
    }, {}),
    # FAULTY is a set of sites: 1 is the old site, 2 the new one.
    "switchover": ({
        "old_site_fails": {"FAULTS": 2, "FAULTY": 1, "ABORTS": 0, "FULL_DISK": 0},
        "new_site_fails": {"FAULTS": 2, "FAULTY": 2, "ABORTS": 1, "FULL_DISK": 0},
        "new_site_cannot_save": {"FAULTS": 1, "FAULTY": 2, "ABORTS": 1, "FULL_DISK": 1},
    }, {}),
    "accept_loss": ({
        "sync_site": site(SYNCHRONOUS=1, RESTARTS=2, RESTORES=1),
        "sync_lost_voter": site(SYNCHRONOUS=1, VOTERS=0b1000, RESTARTS=2, RESTORES=1),
        "async_siblings": site(SHARD=0b0111, STOPS=3, RESTARTS=2),
        "async_lost_voter": site(SHARD=0b0111, VOTERS=0b1000, RESTARTS=2),
    }, {}),
}

# For each mutant: a configuration that is also searched without it, and the property that must fail.
MUTANTS = {
    "elect_outsider": ("pair", "no_lost_write"),
    "ignore_newer_record": ("pair", "no_lost_write"),
    "prepare_minority": ("majorities", "no_lost_write"),
    "promise_lower_ballot": ("pair", "no_lost_write"),
    "store_below_promise": ("pair", "no_lost_write"),
    "store_minority": ("majorities", "no_lost_write"),
    "witness_forgets": ("pair", "no_lost_write"),
    "serve_before_first_record": ("pair", "no_lost_write"),
    "restart_forgets_term": ("pair", "one_lease"),

    "commit_on_one_ack": ("trio", "no_lost_write"),
    "commit_ignores_joiners": ("pair", "no_lost_write"),
    "join_without_log": ("pair", "no_lost_write"),
    "leave_before_stored": ("pair", "no_lost_write"),

    "read_without_lease": ("pair", "no_stale_read"),
    "stand_during_promise": ("pair", "no_stale_read"),
    "restart_forgets_promise": ("pair", "no_stale_read"),
    "lease_from_older_term": ("pair", "no_stale_read"),
    "lease_ignores_proposals": ("pair", "one_lease"),
    "lease_outlives_promise": ("pair", "no_stale_read"),

    "incarnation_kept": ("pair", "no_lost_write"),
    "drop_without_permission": ("pair", "members_keep_data"),
    "permission_before_first_record": ("pair", "members_keep_data"),
    "join_without_lease": ("pair", "members_keep_data"),

    "no_joint_record": ("new_voter", "no_lost_write"),
    "leave_joint_early": ("two_changes", "no_lost_write"),
    "first_record_leaves_joint": ("two_changes", "no_lost_write"),
    "prepare_new_list_only": ("two_changes", "no_lost_write"),
    "store_new_list_only": ("two_changes", "no_lost_write"),
    "store_old_list_only": ("two_changes", "no_lost_write"),

    "off_without_closing": ("switch_off", "off_is_final"),
    "first_record_on_our_majority": ("mixed_voters", "no_asynchronous_successor"),
    "first_record_after_vote": ("three_voters", "no_asynchronous_successor"),
    "vote_for_outsider": ("three_voters", "no_asynchronous_successor"),
    "vote_forgotten_early": ("three_voters", "no_asynchronous_successor"),

    "resume_from_any_copy": ("two_copies", "no_lost_write"),
    "compare_only_offsets": ("two_copies", "no_lost_write"),
    "resume_beside_intact_member": ("two_copies", "no_lost_write"),
    "resume_under_newer_record": ("two_copies", "no_lost_write"),
    "resume_on_one_report": ("three_copies", "no_lost_write"),
    "ignore_former_members": ("two_copies", "no_lost_write"),
    "first_record_forgets_members": ("two_copies", "no_lost_write"),
    "join_without_record": ("two_copies", "no_lost_write"),
    "follow_older_term": ("three_copies", "no_erased_copy"),

    "skip_joint_record": ("replace_two_of_three", "one_quorum"),
    "quorum_of_old_list_only": ("replace_two_of_three", "one_quorum"),
    "quorum_of_new_list_only": ("replace_two_of_three", "one_quorum"),
    "change_without_old_list": ("replace_two_of_three", "one_quorum"),
    "identity_survives_loss": ("replace_two_of_three", "one_quorum"),
    "skip_prepare": ("concurrent_changes", "one_quorum"),
    "ignore_higher_ballot": ("concurrent_changes", "one_quorum"),
    "abandon_joint_record": ("concurrent_changes", "one_quorum"),
    "implicit_by_majority": ("implicit_and_back", "one_quorum"),
    "force_with_next_ballot": ("survivor", "one_quorum"),
    "count_newer_voter": ("change_and_elections", "one_winner_per_epoch"),
    "election_survives_change": ("change_and_elections", "one_winner_per_epoch"),
    "record_without_epoch": ("change_and_elections", "one_winner_per_epoch"),
    "candidate_votes_for_rival": ("change_and_elections", "one_winner_per_epoch"),

    "no_doubt": ("three_shards", "one_winner_per_epoch"),
    "vouch_for_replaced_primary": ("three_shards", "one_winner_per_epoch"),
    "vouch_despite_open_vote": ("three_shards", "one_winner_per_epoch"),
    "open_vote_expires": ("three_shards", "one_winner_per_epoch"),
    "vouch_without_promise": ("three_shards", "one_winner_per_epoch"),
    "winner_votes_in_old_epoch": ("three_shards", "one_vote_per_shard"),
    "count_self_despite_open_vote": ("manual_failover", "one_vote_per_shard"),
    "count_doubtful_voucher": ("two_replacements", "one_vote_per_shard"),
    "older_vote_after_doubt": ("manual_failover", "one_vote_per_shard"),
    "foreign_vote_vouches": ("foreign_voter", "one_vote_per_shard"),
    "two_unheard_replacements": ("manual_failovers", "one_vote_per_shard"),

    "believe_any_fail": ("every_cut", "fail_needs_quorum"),
    "count_dead_voters": ("every_cut", "fail_needs_living_quorum"),
    "only_contact_clears_fail": ("every_cut", "no_stale_fail"),
    "records_not_relayed": ("every_cut", "no_stale_fail"),
    "vote_on_hearsay": ("every_cut", "keeps_role"),
    "stand_without_quorum": ("every_cut", "epochs_rest"),
    "doubt_denies_vote": ("every_cut", "is_replaced"),
    "no_vouch_in_doubt": ("every_cut", "is_replaced"),
    "resignation_ignored": ("resignation", "is_replaced"),

    "force_with_quorum": ("sync_site", "no_lost_write"),
    "list_only_receiver": ("async_siblings", "survivor_keeps_shard"),
    "list_lost_voters": ("sync_site", "resumes"),
    "list_silent_primary": ("async_lost_voter", "resumes"),
    "config_epoch_stays": ("async_siblings", "survivor_keeps_shard"),
    "current_epoch_stays": ("async_siblings", "survivor_keeps_shard"),
    "current_epoch_among_primaries": ("async_lost_voter", "survivor_keeps_shard"),
    "epoch_by_arrival": ("async_lost_voter", "survivor_keeps_shard"),
    "term_without_floor": ("sync_site", "no_lost_write"),
    "old_term_continues": ("sync_site", "no_lost_write"),
    "lost_witnesses_count": ("sync_site", "resumes"),
    "no_witness_is_left": ("sync_lost_voter", "resumes"),
    "set_before_new_witnesses": ("sync_site", "resumes"),
    "vote_without_record": ("sync_lost_voter", "no_lost_write"),
    "old_data_bars": ("async_siblings", "resumes"),
    "absent_mark_bars": ("async_siblings", "resumes"),
    "appoint_nobody": ("async_siblings", "resumes"),
    "appoint_beside_member": ("sync_lost_voter", "no_lost_write"),
    "appoint_primary_before_copy": ("sync_lost_voter", "no_lost_write"),
    "appoint_any_copy": ("sync_lost_voter", "no_lost_write"),
    "appointed_stays_silent": ("async_siblings", "resumes"),
    "empty_without_consent": ("sync_site", "no_lost_write"),
    "late_outsider_waits": ("sync_site", "resumes"),
    "late_outsider_may_be_empty": ("sync_site", "no_lost_write"),
    "outsider_ignores_siblings": ("sync_lost_voter", "no_lost_write"),
    "loss_accepted_again": ("sync_site", "no_lost_write"),

    "report_before_fence": ("old_site_fails", "one_complete_writer"),
    "settle_without_quorum": ("new_site_fails", "one_complete_writer"),
    "settle_on_quorum_alone": ("old_site_fails", "one_complete_writer"),
    "promote_without_final_mark": ("new_site_fails", "one_complete_writer"),
    "promote_without_replicas": ("new_site_fails", "one_complete_writer"),
    "serve_unconfirmed": ("old_site_fails", "one_complete_writer"),
    "abort_hides_promotion": ("new_site_fails", "one_complete_writer"),
    "late_abort_without_failed_node": ("new_site_fails", "one_complete_writer"),
    "promote_in_one_step": ("new_site_fails", "one_complete_writer"),
    "resume_before_abort_settles": ("new_site_fails", "one_complete_writer"),
    "resume_on_timeout": ("old_site_fails", "one_complete_writer"),
    "seal_before_settled": ("old_site_fails", "one_complete_writer"),
}


def check_model(model: str, directory: pathlib.Path, long: bool, selected: list) -> list:
    """Runs the model's searches, or the selected ones. Returns the failures."""
    usual, large = CONFIGURATIONS[model]
    configurations = {**usual, **large}
    mutants = [name for name, (configuration, _) in MUTANTS.items() if configuration in usual]
    wanted = selected or [*usual, *mutants, *(large if long else [])]
    names = [name for name in wanted if name in configurations or name in mutants]
    if not names:
        return []
    verifier = Verifier(HERE / f"{model}.pml", list(next(iter(usual.values()))), directory / model)
    failures = [f"{name} is missing from the model or from MUTANTS" for name in set(mutants) ^ set(verifier.mutants)]
    reached = set()
    for name in names:
        configuration, expected = MUTANTS.get(name, (name, ""))
        try:
            result = verifier.search(configurations[configuration], name if expected else "", expected,
                                     hash_bits=25 if name in large else 20)
        except Inconclusive as error:
            failures.append(f"{name}: the search was not completed:\n{error}")
            continue
        outcome = f"violates {result.violated}" if result.violated else "no violation"
        print(f"{name:32}{result.states:12,} states {result.seconds:6.1f} s  {outcome}", flush=True)
        if result.violated != expected:
            failures.append(f"{name}: {outcome}")
        if not expected:
            reached |= result.reached
    if not selected:
        print("reached:", ", ".join(sorted(reached)))
        failures += [f"no configuration reaches {goal}" for goal in verifier.goals if goal not in reached]
    return failures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--long", action="store_true", default=bool(os.environ.get("SLOTWIRE_LONG")),
                        help="add the large configurations, which need up to 3 GB of memory")
    parser.add_argument("--keep", type=pathlib.Path, metavar="DIRECTORY",
                        help="build here, and keep the last counterexample")
    parser.add_argument("names", nargs="*", help="run only these configurations and mutants")
    arguments = parser.parse_args()
    known = set(MUTANTS).union(*(group for groups in CONFIGURATIONS.values() for group in groups))
    if not known.issuperset(arguments.names):
        parser.error("the names are: " + " ".join(sorted(known)))
    if not shutil.which("spin") or not shutil.which("gcc"):
        print("skipped: spin and gcc are required")
        return 77
    with tempfile.TemporaryDirectory(prefix="slotwire-model.") as temporary:
        directory = (arguments.keep or pathlib.Path(temporary)).resolve()
        failures = [failure for model in CONFIGURATIONS
                    for failure in check_model(model, directory, arguments.long, arguments.names)]
    for failure in failures:
        print("FAIL", failure)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())

/* Switching synchronous replication on while an ordinary election runs
 * (docs/internals/sync-replication.md). sync_replication.pml starts where this model ends.
 *
 * The primary stores its first record, which lists only itself. Its replica knows nothing of the
 * mode, and serves asynchronously if it wins. The first OUR_VOTERS voters are slotwire nodes. The
 * others store no records and grant every vote. Messages are modelled as in the other model. */

#include "parameters.pml"

byte stored; /* the voters that have the record */
byte voted;  /* the slotwire voters that remember a vote for the replica, or know that it won */
byte stored_replies, votes;
bit primary_serves, replica_serves;

#define OURS(v) ((v) < OUR_VOTERS)
#define HAS(set, v) ((set) >> (v) & 1)
#define COUNT(set) \
    (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4) + HAS(set, 5) + \
     HAS(set, 6))

proctype voter(byte v)
{
end:
    do
    :: d_step {
        OURS(v) && (!HAS(voted, v) || MUTANT(first_record_after_vote)) ->
        stored = stored | 1 << v;
        stored_replies = stored_replies | 1 << v
    }
    :: d_step {
        !HAS(stored, v) || MUTANT(vote_for_outsider) ->
        voted = voted | OURS(v) << v;
        votes = votes | 1 << v
    }
    /* The timing assumption: a voter remembers its vote until the election has timed out or the
     * winner's claim has arrived. */
    :: d_step {
        !HAS(votes, v) || MUTANT(vote_forgotten_early) ->
        voted = voted & ~(1 << v)
    }
    od
}

init
{
    byte v;
    atomic {
        read_parameters();
        for (v : 0 .. VOTERS - 1) {
            run voter(v)
        }
    }
end:
    do
    :: d_step {
        2 * COUNT(stored_replies) > (MUTANT(first_record_on_our_majority) -> OUR_VOTERS : VOTERS) ->
        primary_serves = 1;
        REACHED(switched_on_during_election, votes != 0);
        REQUIRE(no_asynchronous_successor, !replica_serves)
    }
    :: d_step {
        2 * COUNT(votes) > VOTERS ->
        replica_serves = 1;
        REACHED(elected_while_switching_on, stored != 0);
        REQUIRE(no_asynchronous_successor, !primary_serves)
    }
    :: d_step { !replica_serves -> votes = 0 } /* the election times out */
    :: stored_replies = 0                      /* the primary restarts */
    od
}

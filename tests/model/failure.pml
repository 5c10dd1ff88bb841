/* FAIL, and the automatic election of one replica, under lasting cuts. election.pml has the rules
 * that keep the votes of different elections apart.
 *
 * Node 0 is the primary, nodes 0 to VOTERS - 1 are the voters, and the next node is the replica.
 * The search tries every set of cut links. A crashed node is one without links. Earlier faults have
 * left arbitrary FAIL flags, and outdated copies of the voters' records, on the STALE nodes.
 *
 * The timing assumption: the links have not changed for a node timeout, so a voter suspects the
 * primary exactly if it does not reach it, and no vote from before that time is still valid. */

#include "parameters.pml"

#define NODES_MAX 6
#define PRIMARY 0
#define REPLICA VOTERS

byte reaches[NODES_MAX];  /* sets of nodes; each node reaches itself */
byte outdated[NODES_MAX]; /* the voters whose record, in this node's copy, has the wrong suspicion */
byte failed;              /* the nodes that flag the primary as FAIL */
byte votes;
bit resigned, asking, elected;
hidden byte i, connected;

#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define ALL_VOTERS (BIT(VOTERS) - 1)
#define OTHER_VOTERS (ALL_VOTERS & ~BIT(PRIMARY))
#define MAJORITY(set) (2 * COUNT((set) & ALL_VOTERS) > VOTERS)

#define SUSPECTING (OTHER_VOTERS & ~reaches[PRIMARY])
#define RECORDED(n) (SUSPECTING ^ outdated[n]) /* the suspicions in the records of node n */
#define SUPPORTS_FAIL(n) (resigned || MAJORITY(RECORDED(n)))
/* Node n disregards the suspicion of a voter that both it and a majority have lost. */
#define IS_LOST(n, v) (!HAS(reaches[n], v) && MAJORITY(~reaches[v]) && !MUTANT(count_dead_voters))
#define LOST(n) (IS_LOST(n, 1) << 1 | IS_LOST(n, 2) << 2 | IS_LOST(n, 3) << 3 | IS_LOST(n, 4) << 4)
#define IS_DEAD(v) (reaches[v] == BIT(v))
#define DEAD (IS_DEAD(1) << 1 | IS_DEAD(2) << 2 | IS_DEAD(3) << 3 | IS_DEAD(4) << 4)
#define KEEPS_ROLE (!resigned && MAJORITY(reaches[PRIMARY]))
#define REPLACEABLE MAJORITY(reaches[REPLICA] & (resigned -> OTHER_VOTERS : SUSPECTING))

/* The replica relays the vouches. No vote is open, so each voter that it reaches may vouch. */
#define IN_DOUBT(n) (!MAJORITY(reaches[n]))
#define CONFIDENT \
    (!IN_DOUBT(1) << 1 | !IN_DOUBT(2) << 2 | !IN_DOUBT(3) << 3 | !IN_DOUBT(4) << 4)
#define VOUCHERS \
    (reaches[REPLICA] & OTHER_VOTERS & (MUTANT(no_vouch_in_doubt) -> CONFIDENT : ALL_VOTERS))
#define IS_VOUCHED(n) (MAJORITY(VOUCHERS | BIT(n)) && !MUTANT(doubt_denies_vote))

/* The records that node n can update from node m. */
#define NEWS(n, m) \
    (outdated[n] & ~outdated[m] & (MUTANT(records_not_relayed) -> BIT(m) : ALL_VOTERS))

inline receive(n, m)
{
    if
    :: d_step {
        HAS(reaches[n], m) && NEWS(n, m) != 0 ->
        outdated[n] = outdated[n] & ~NEWS(n, m)
    }
    /* A FAIL message. The replica repeats it with each request for votes. */
    :: d_step {
        HAS(reaches[n], m) && HAS(failed, m) && !HAS(failed, n) && n != PRIMARY &&
        (SUPPORTS_FAIL(n) || MUTANT(believe_any_fail)) ->
        REQUIRE(fail_needs_quorum, outdated[n] != 0 || !KEEPS_ROLE);
        failed = failed | BIT(n)
    }
    fi
}

proctype node(byte n)
{
end:
    do
    :: receive(n, 0)
    :: receive(n, 1)
    :: receive(n, 2)
    :: receive(n, 3)
    :: receive(n, 4)
    :: receive(n, 5)
    :: d_step {
        n != PRIMARY && !HAS(failed, n) &&
        (resigned -> HAS(reaches[n], PRIMARY) : MAJORITY(RECORDED(n) & ~LOST(n))) ->
        REQUIRE(fail_needs_living_quorum, resigned || MAJORITY(RECORDED(n) & (~DEAD | BIT(n))));
        failed = failed | BIT(n)
    }
    :: d_step {
        HAS(failed, n) && !SUPPORTS_FAIL(n) &&
        (HAS(reaches[n], PRIMARY) || !MUTANT(only_contact_clears_fail)) ->
        REACHED(fail_cleared_across_cut, !HAS(reaches[n], PRIMARY));
        failed = failed & ~BIT(n)
    }
    :: d_step {
        asking && HAS(OTHER_VOTERS & reaches[REPLICA] & failed & ~votes, n) &&
        (HAS(SUSPECTING, n) || resigned && !MUTANT(resignation_ignored) || MUTANT(vote_on_hearsay)) &&
        (!IN_DOUBT(n) || IS_VOUCHED(n)) ->
        votes = votes | BIT(n)
    }
    od
}

proctype candidate()
{
end:
    do
    :: d_step {
        !asking && !elected && HAS(failed, REPLICA) &&
        (MAJORITY(reaches[REPLICA] & (resigned -> OTHER_VOTERS : RECORDED(REPLICA))) ||
         MUTANT(stand_without_quorum)) ->
        /* With current records, the replica spends no epoch on an election that it cannot win. */
        REQUIRE(epochs_rest, REPLACEABLE || (outdated[REPLICA] & reaches[REPLICA]) != 0);
        REACHED(election_on_stale_news, KEEPS_ROLE);
        asking = 1
    }
    :: d_step {
        asking && MAJORITY(votes) ->
        REQUIRE(keeps_role, !KEEPS_ROLE);
        REACHED(elected_across_cut,
                VOTERS == 3 && reaches[PRIMARY] == BIT(PRIMARY) && !HAS(reaches[1], 2));
        REACHED(elected_after_resignation, MAJORITY(reaches[PRIMARY]));
        elected = 1;
        asking = 0;
        votes = 0
    }
    :: d_step { asking && !HAS(failed, REPLICA) -> asking = 0; votes = 0 }
    od
}

inline rest_check()
{
    connected = BIT(PRIMARY);
    for (i : 0 .. NODES_MAX * NODES_MAX - 1) {
        connected = connected | (HAS(connected, i % NODES_MAX) -> reaches[i % NODES_MAX] : 0)
    }
    REQUIRE(no_stale_fail, !KEEPS_ROLE || (failed & connected) == 0);
    REQUIRE(is_replaced, elected || !REPLACEABLE || resigned && !HAS(connected, REPLICA))
}

init
{
    byte n, m;
    atomic {
        read_parameters();
        resigned = RESIGNS;
        for (n : 0 .. REPLICA) {
            reaches[n] = reaches[n] | BIT(n);
            for (m : n + 1 .. REPLICA) {
                if
                :: MESH || n == PRIMARY || m == REPLICA ->
                   reaches[n] = reaches[n] | BIT(m);
                   reaches[m] = reaches[m] | BIT(n)
                :: true
                fi
            }
            for (m : 1 .. VOTERS - 1) {
                if
                :: HAS(STALE, n) && m != n -> outdated[n] = outdated[n] | BIT(m)
                :: true
                fi
            }
            if
            :: HAS(STALE, n) && n != PRIMARY -> failed = failed | BIT(n)
            :: true
            fi
        }
        for (n : 0 .. REPLICA) {
            run node(n)
        }
        run candidate()
    }
    timeout; /* no node has anything left to do */
    d_step { rest_check() }
}

/* The explicit set of voters and its changes (docs/internals/adr/0039-explicit-voters.md).
 *
 * List 0 is the initial set. Each further list is shifted by LIST_SHIFT nodes, and the operator may
 * ask any node for any list at any time. With IMPLICIT the cluster starts with the implicit set,
 * and may return to it. Any nodes may form a quorum of that set, because failovers and takeovers
 * change it without consensus.
 *
 * A request and its answer are one step, which may happen at any time during the round, or never.
 * A request that arrives after its round is a SPREAD. All state is durable. */

#include "parameters.pml"

#define NODES_MAX 5
#define IMPLICIT_LIST 255
#define NONE 254
#define FORCED_BALLOT 20

/* A stamp is 4 * ballot + 1 for a joint record, and 4 * ballot + 2 for a final one. */
byte promised[NODES_MAX], stamp[NODES_MAX];
byte voters[NODES_MAX], former[NODES_MAX]; /* bit sets; former is NONE in a final record */
byte ballot[NODES_MAX], round[NODES_MAX], granted[NODES_MAX]; /* of a proposer */
byte epoch[NODES_MAX], voted[NODES_MAX];
byte standing[NODES_MAX], votes[NODES_MAX]; /* a candidate's epoch; 0: it is none */
byte down;                                  /* nodes that do nothing */
byte ballots, elections, losses, won;       /* won: a bit for each epoch */
bit forced;
hidden byte i, side, counted, acting, acting_explicit, wish, old;

#define IDLE 0
#define PREPARING 1
#define STORING_JOINT 2

#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define ALL (BIT(NODES) - 1)
#define UP(n) (!HAS(down, n))
#define LIST(k) ((BIT(LIST_SIZE) - 1) << (k) * LIST_SHIFT)
#define FIRST_LIST (IMPLICIT -> IMPLICIT_LIST : LIST(0))
#define MAJORITY(list, set) (2 * COUNT((list) & (set)) > COUNT(list))
#define USES_IMPLICIT(n) (voters[n] == IMPLICIT_LIST || former[n] == IMPLICIT_LIST)

/* For elections, failure reports and the minority rule. */
#define SUPPORTS(list, set) ((list) >= NONE || MAJORITY(list, set))
#define QUORUM(n, set) \
    ((SUPPORTS(voters[n], set) || MUTANT(quorum_of_old_list_only) && former[n] != NONE) && \
     (SUPPORTS(former[n], set) || MUTANT(quorum_of_new_list_only)))
/* For a change of the set. The operator forgets a node that is lost. */
#define AGREES(list, set) \
    ((list) == NONE || ((list) == IMPLICIT_LIST && !MUTANT(implicit_by_majority) -> \
                        ((set) | (FORCES -> 0 : down)) == ALL : MAJORITY((list) & ALL, set)))
#define COMPLETE(n) \
    (AGREES(voters[n], granted[n]) && \
     (AGREES(former[n], granted[n]) || MUTANT(change_without_old_list)))

inline stand_down(n)
{
    standing[n] = 0;
    votes[n] = 0
}

inline give_up(n)
{
    ballot[n] = 0;
    round[n] = IDLE;
    granted[n] = 0
}

inline record_set(n, new_stamp, new_voters, new_former)
{
    former[n] = new_former;
    voters[n] = new_voters;
    stamp[n] = new_stamp;
    if
    :: !MUTANT(election_survives_change) -> stand_down(n)
    :: else
    fi
}

/* One node receives the promise, the record and the current epoch of another. */
inline merge(to, from)
{
    epoch[to] = (MUTANT(record_without_epoch) -> epoch[to] : MAX(epoch[to], epoch[from]));
    promised[to] = MAX(promised[to], promised[from]);
    if
    :: stamp[from] > stamp[to] -> record_set(to, stamp[from], voters[from], former[from])
    :: else
    fi;
    if
    :: promised[to] > ballot[to] && !MUTANT(ignore_higher_ballot) -> give_up(to)
    :: else
    fi
}

/* Tries each way to split the nodes into two sides. */
inline quorums_check()
{
    for (side : 1 .. ALL / 2) {
        acting = 0;
        acting_explicit = 0;
        for (i : 0 .. NODES - 1) {
            counted = (HAS(side, i) -> side : ALL & ~side) & ~down;
            counted = counted & ((stamp[0] <= stamp[i]) | (stamp[1] <= stamp[i]) << 1 |
                                 (stamp[2] <= stamp[i]) << 2 | (stamp[3] <= stamp[i]) << 3 |
                                 (stamp[4] <= stamp[i]) << 4);
            if
            :: UP(i) && QUORUM(i, counted) ->
               acting = acting | BIT(HAS(side, i));
               acting_explicit = acting_explicit || !USES_IMPLICIT(i)
            :: else
            fi
        }
        REQUIRE(one_quorum, acting != 3 || !acting_explicit)
    }
    skip /* a d_step must not end with a loop */
}

inline joint_begin(n)
{
    if
    :: former[n] != NONE && !MUTANT(abandon_joint_record) ->
       REACHED(change_finished_by_another, true);
       record_set(n, 4 * ballot[n] + 1, voters[n], former[n])
    :: else ->
       old = (MUTANT(skip_joint_record) -> NONE : voters[n]);
       record_set(n, 4 * ballot[n] + 1, wish, old)
    fi;
    round[n] = STORING_JOINT;
    granted[n] = BIT(n);
    quorums_check()
}

inline exchange(n, m)
{
    if
    :: d_step {
        m < NODES && UP(n) && UP(m) && round[n] != IDLE && !HAS(granted[n], m) ->
        merge(m, n);
        merge(n, m);
        granted[n] = (round[n] == IDLE -> 0 : granted[n] | BIT(m));
        quorums_check()
    }
    :: d_step {
        m < NODES && SPREAD && UP(n) && UP(m) && stamp[m] > stamp[n] ->
        merge(n, m);
        quorums_check()
    }
    /* A vote. A candidate keeps its own vote in its epoch for itself. */
    :: d_step {
        m < NODES && m != n && UP(n) && UP(m) && standing[n] > voted[m] &&
        (standing[m] != standing[n] || MUTANT(candidate_votes_for_rival)) ->
        voted[m] = standing[n];
        epoch[m] = MAX(epoch[m], standing[n]);
        votes[n] = votes[n] | (stamp[m] <= stamp[n] || MUTANT(count_newer_voter)) << m
    }
    /* A node that was written off returns, and hears the survivor first. */
    :: d_step {
        m < NODES && forced && UP(n) && !UP(m) ->
        down = down & ~BIT(m);
        merge(m, n);
        REACHED(lost_voter_returned, true);
        quorums_check()
    }
    fi
}

proctype node(byte n)
{
end:
    do
    :: exchange(n, 0)
    :: exchange(n, 1)
    :: exchange(n, 2)
    :: exchange(n, 3)
    :: exchange(n, 4)

    /* CLUSTER VOTERS SET or IMPLICIT, or a voter finishes an interrupted change. */
    :: d_step {
        UP(n) && HAS(PROPOSERS, n) && ballots < BALLOTS && !forced ->
        ballots++;
        ballot[n] = ballots;
        promised[n] = ballots;
        round[n] = PREPARING;
        granted[n] = BIT(n)
    }
#define PREPARED (UP(n) && round[n] == PREPARING && (COMPLETE(n) || MUTANT(skip_prepare)))
    :: d_step { PREPARED && !IMPLICIT -> wish = LIST(0); joint_begin(n) }
    :: d_step { PREPARED -> wish = LIST(1); joint_begin(n) }
    :: d_step { PREPARED && LISTS > 2 -> wish = LIST(2); joint_begin(n) }
    :: d_step { PREPARED && IMPLICIT -> wish = IMPLICIT_LIST; joint_begin(n) }
    :: d_step {
        UP(n) && round[n] == STORING_JOINT && COMPLETE(n) ->
        REACHED(returned_to_implicit, voters[n] == IMPLICIT_LIST && former[n] != IMPLICIT_LIST);
        REACHED(changed_after_loss, down != 0);
        record_set(n, 4 * ballot[n] + 2, voters[n], NONE);
        give_up(n);
        quorums_check()
    }

    :: d_step {
        UP(n) && HAS(CANDIDATES, n) && elections < ELECTIONS ->
        elections++;
        epoch[n]++;
        standing[n] = epoch[n];
        votes[n] = BIT(n)
    }
    :: d_step {
        UP(n) && standing[n] != 0 && QUORUM(n, votes[n]) ->
        REQUIRE(one_winner_per_epoch, !HAS(won, standing[n]));
        REACHED(elected_during_change, former[n] != NONE);
        won = won | BIT(standing[n]);
        voted[n] = MAX(voted[n], standing[n]);
        stand_down(n)
    }

    /* The node loses nodes.conf, or is reset. It returns with a new ID, which is in no list. With
     * FORCES it only stops. */
    :: d_step {
        UP(n) && losses < LOSSES && !forced ->
        losses++;
        give_up(n);
        stand_down(n);
        if
        :: MUTANT(identity_survives_loss) ->
           promised[n] = 0;
           voted[n] = 0;
           wish = FIRST_LIST;
           record_set(n, 0, wish, NONE)
        :: else -> down = down | BIT(n)
        fi;
        quorums_check()
    }
    /* CLUSTER VOTERS ACCEPT-LOSS. The operator vouches that the unreachable nodes have stopped.
     * accept_loss.pml has the rules for the survivors' shards. */
    :: d_step {
        UP(n) && FORCES && !forced && !QUORUM(n, ALL & ~down) ->
        forced = 1;
        promised[n] = (MUTANT(force_with_next_ballot) -> promised[n] + 1 : FORCED_BALLOT);
        wish = ALL & ~down;
        record_set(n, 4 * promised[n] + 2, wish, NONE);
        give_up(n);
        for (i : 0 .. NODES - 1) {
            if
            :: UP(i) -> merge(i, n)
            :: else
            fi
        }
        quorums_check()
    }
    od
}

init
{
    byte n;
    atomic {
        read_parameters();
        for (n : 0 .. NODES - 1) {
            voters[n] = FIRST_LIST;
            former[n] = NONE;
            run node(n)
        }
    }
}

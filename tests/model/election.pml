/* Votes of implicit voters. A shard has one vote in each epoch, so that an epoch has at most one
 * winner, whether the candidates are of one shard or of several. A replaced primary and its
 * successor must therefore not both vote. A primary that may have been replaced is in doubt, and
 * votes only if a majority vouches for it. failure.pml has the rules that decide whether a primary
 * may be replaced at all.
 *
 * Node s is the first primary of shard s. The first three shards have a replica. A request and its
 * answer are one step, and news of a winner arrives at any time, or never. All state is durable.
 *
 * The implicit set changes without consensus, so safety rests on two assumptions:
 *
 * 1. Timing: a primary that is not in doubt is in contact with a majority. None of its replicas is
 *    then elected, before or afterwards, in an epoch below the one in which it votes.
 * 2. Only one replacement at a time is unknown to some voters. A successor inherits neither votes
 *    nor promises, and a replaced primary still vouches. The mutant two_unheard_replacements lifts
 *    this assumption. */

#include "parameters.pml"

#define SHARDS_MAX 5
#define REPLICAS 3
#define NODES_MAX 8
#define EPOCHS_MAX 3

byte standing[REPLICAS], elected[REPLICAS]; /* epochs; 0: none */
byte lowest[REPLICAS];                      /* a bound for the epoch of the next attempt */
byte votes[REPLICAS];                       /* a set of nodes; a winner keeps it */
byte vouched_votes[REPLICAS];               /* the votes that were given in doubt */
byte voted[NODES_MAX];                      /* a set of epochs */
byte known[NODES_MAX];                      /* the shards whose successor is in the node's table */
byte promises[NODES_MAX * REPLICAS];
byte vouches[REPLICAS * EPOCHS_MAX];
hidden byte i, counted;

#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define REPLICA(s) (SHARDS_MAX + (s))
#define IS_SUCCESSOR(n) ((n) >= SHARDS_MAX)
#define SHARD(n) ((n) % SHARDS_MAX)
#define MAJORITY(nodes) (2 * COUNT((nodes) | (nodes) >> SHARDS_MAX) > SHARDS)

/* Node n gives no vote to the replica of shard s up to this epoch. */
#define PROMISED(n, s) promises[(n) * REPLICAS + (s)]
/* The nodes that have vouched for the first primary of shard s in epoch e. */
#define VOUCHERS(s, e) vouches[(s) * EPOCHS_MAX + (e) - 1]

/* A winner acts only in the epochs after its own. */
#define IS_VOTER(n, e) \
    (!IS_SUCCESSOR(n) || elected[SHARD(n)] != 0 && \
                         (elected[SHARD(n)] < (e) || MUTANT(winner_votes_in_old_epoch)))
/* Assumption 1. A primary may also be in doubt without cause. */
#define MUST_DOUBT(n, e) \
    ((n) < REPLICAS && MAX(standing[n], elected[n]) != 0 && MAX(standing[n], elected[n]) < (e))
/* A vote is open until the voter learns that the candidate has won or given up. A timer cannot
 * replace that evidence: it outlasts the attempt, but the winner needs no contact with this voter. */
#define HAS_OPEN_VOTE(n, s) \
    (HAS(votes[s], n) && !HAS(known[n], s) && !(elected[s] != 0 && MUTANT(open_vote_expires)))
#define MAY_VOUCH(n, s) \
    ((!HAS(known[n], s) || MUTANT(vouch_for_replaced_primary)) && \
     (!HAS_OPEN_VOTE(n, s) || MUTANT(vouch_despite_open_vote)))
#define MAY_VOTE(n, k) \
    (standing[k] != 0 && IS_VOTER(n, standing[k]) && !HAS(voted[n], standing[k]) && \
     standing[k] > PROMISED(n, k) && (SHARD(n) != k || FORCES))

inline vote(n, k)
{
    voted[n] = voted[n] | BIT(standing[k]);
    votes[k] = votes[k] | BIT(n);
    REACHED(successor_voted, IS_SUCCESSOR(n));
    REQUIRE(one_vote_per_shard,
            SHARD(n) >= REPLICAS || (voted[SHARD(n)] & voted[REPLICA(SHARD(n))]) == 0)
}

/* A primary in doubt counts a voucher, also itself, only if it could vouch for that node. */
inline vouchers_count(n, e)
{
    counted = VOUCHERS(n, e);
    for (i : 0 .. REPLICAS - 1) {
        if
        :: HAS(known[n], i) -> counted = counted & ~BIT(i)
        :: else -> counted = counted & ~BIT(REPLICA(i))
        fi;
        if
        :: HAS_OPEN_VOTE(n, i) && !MUTANT(count_doubtful_voucher) -> counted = counted & ~BIT(i)
        :: else
        fi
    }
    counted = counted | (!HAS_OPEN_VOTE(n, n) || MUTANT(count_self_despite_open_vote)) << n
}

/* The steps of voter n that concern the replica of shard k. */
inline serve(n, k)
{
    if
    :: d_step {
        MAY_VOTE(n, k) && (!MUST_DOUBT(n, standing[k]) || MUTANT(no_doubt)) ->
        if
        :: n < REPLICAS -> lowest[n] = MAX(lowest[n], standing[k])
        :: else
        fi;
        vote(n, k)
    }
    :: d_step {
        n < REPLICAS && MAY_VOTE(n, k) && VOUCHERS(n, standing[k]) != 0 ->
        vouchers_count(n, standing[k]);
        if
        :: MAJORITY(counted) ->
           REACHED(vouched_during_own_election, standing[n] != 0);
           /* Otherwise it could still elect its own successor, or that of a voucher. */
           for (i : 0 .. REPLICAS - 1) {
               PROMISED(n, i) = (MUTANT(older_vote_after_doubt) -> PROMISED(n, i) :
                                 MAX(PROMISED(n, i), standing[k]))
           }
           vouched_votes[k] = vouched_votes[k] | BIT(n);
           vote(n, k)
        :: else
        fi
    }
    :: d_step {
        elected[k] != 0 && elected[k] < EPOCHS && IS_VOTER(n, EPOCHS) && SHARD(n) != k ->
        known[n] = known[n] | BIT(k)
    }
    fi
}

/* A candidate collects no vouchers for its own primary. */
#define IS_ASKED(s, e) \
    (standing[((s) + 1) % REPLICAS] == (e) || standing[((s) + 2) % REPLICAS] == (e))

/* Voter n vouches for the first primary of shard s, even if it is in doubt itself. The vote of a
 * Redis or Valkey node implies the promise, but nothing about its table or its earlier votes. */
inline vouch(n, s, e)
{
    d_step {
        HAS(DOUBTERS, s) && SHARD(n) != s && IS_ASKED(s, e) && IS_VOTER(n, e) &&
        (HAS(FOREIGN, n) -> MUTANT(foreign_vote_vouches) && HAS(voted[n], e) : MAY_VOUCH(n, s)) ->
        PROMISED(n, s) = (MUTANT(vouch_without_promise) -> 0 : MAX(PROMISED(n, s), e));
        VOUCHERS(s, e) = VOUCHERS(s, e) | BIT(n)
    }
}

proctype voter(byte n)
{
end:
    do
    :: serve(n, 0)
    :: serve(n, 1)
    :: serve(n, 2)
    :: vouch(n, 0, 2)
    :: vouch(n, 1, 2)
    :: vouch(n, 2, 2)
    :: vouch(n, 0, 3)
    :: vouch(n, 1, 3)
    :: vouch(n, 2, 3)
    od
}

/* Epochs are not chosen in order, because the elections of several shards overlap. Assumption 2:
 * only shard 2 has elections before the last epoch. A new attempt closes the votes of the last. */
#define IS_EARLY(k) ((k) == 2 || (k) == 1 && (CHAIN || MUTANT(two_unheard_replacements)))

inline stand(k, e)
{
    d_step {
        HAS(CANDIDATES, k) && elected[k] == 0 && e > standing[k] && e >= lowest[k] &&
        (e == EPOCHS || e < EPOCHS && IS_EARLY(k)) ->
        standing[k] = e;
        votes[k] = 0;
        vouched_votes[k] = 0
    }
}

proctype candidate(byte k)
{
end:
    do
    :: stand(k, 1)
    :: stand(k, 2)
    :: stand(k, 3)
    :: d_step {
        standing[k] != 0 && MAJORITY(votes[k]) ->
        REQUIRE(one_winner_per_epoch, elected[0] != standing[k] && elected[1] != standing[k] &&
                                      elected[2] != standing[k]);
        /* Two of three primaries are cut from each other, and the third has crashed. */
        REACHED(elected_by_voters_in_doubt, SHARDS == 3 && vouched_votes[k] == votes[k]);
        elected[k] = standing[k];
        standing[k] = 0;
        vouched_votes[k] = 0;
        known[REPLICA(k)] = votes[k] >> SHARDS_MAX
    }
    od
}

init
{
    byte n;
    atomic {
        read_parameters();
        for (n : 0 .. SHARDS - 1) {
            run voter(n)
        }
        for (n : 0 .. REPLICAS - 1) {
            run voter(REPLICA(n));
            run candidate(n)
        }
    }
}

/* Synchronous replication of one shard: the record and its witnesses, terms, commit, leases and
 * restarts (docs/internals/sync-replication.md). check.py holds the configurations and the mutants.
 *
 * Abstractions:
 * - Any node may stand for election or replicate from any other node at any time. This includes
 *   every outcome of the ordinary election, of TAKEOVER and of false failure reports.
 * - A request and its reply are one step, which may happen at any time, repeatedly or never. That
 *   covers loss, duplication and reordering: a reply only enables later steps of its receiver, and
 *   those may be delayed for ever.
 * - The log is reduced to one arbitrary write. The protocol does not depend on the content of the
 *   log, so a run that loses some write has a counterpart that loses this one.
 * - Time is reduced to the clock assumption: a lease promise ends on the primary no later than on
 *   the replica that gave it. */

#include "parameters.pml"

#define MAX_NODES 3
#define MAX_WITNESSES 6
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* A record is one number, so that the newer of two records is the greater. `old` and `new` select
 * witness lists, and differ in a joint record. */
#define RECORD(term, version, mode, members, old, new) \
    ((term) << 15 | (version) << 12 | (mode) << 10 | (members) << 4 | (old) << 2 | (new))
#define TERM(r) ((r) >> 15)
#define VERSION(r) ((r) >> 12 & 7)
#define MODE(r) ((r) >> 10 & 3)
#define MEMBERS(r) ((r) >> 4 & 63)
#define OLD(r) ((r) >> 2 & 3)
#define NEW(r) ((r) & 3)
#define JOINT(r) (OLD(r) != NEW(r))

/* Sets of members have one bit for each of a node's two possible incarnations. */
#define ME(n) (1 << (2 * (n) + incarnation[n]))
#define ANY_INCARNATION(n) (3 << 2 * (n))

/* List k has LIST_SIZE consecutive witnesses, starting at k * LIST_SHIFT. */
#define LIST(k) (((1 << LIST_SIZE) - 1) << (k) * LIST_SHIFT)
#define WITNESSES(r) (LIST(OLD(r)) | LIST(NEW(r)))
#define COUNT3(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1))
#define MAJORITY(set, k) (2 * COUNT3(((set) & LIST(k)) >> (k) * LIST_SHIFT) > LIST_SIZE)
#define QUORUM(set, r) (MAJORITY(set, OLD(r)) && MAJORITY(set, NEW(r)))

#define ON 0
#define CLOSING 1
#define OFF 2

/* All nodes are members, with their first incarnations. */
#define INITIAL_RECORD RECORD(0, 0, ON, 21 >> 2 * (MAX_NODES - NODES), 0, 0)

#define REPLICA 0 /* or a primary without a term: neither serves */
#define CANDIDATE 1
#define ELECTED 2      /* has a term, but no record of it yet */
#define FIRST_RECORD 3 /* has proposed its first record */
#define SERVING 4      /* a majority has stored a record of its term */
#define HAS_TERM(n) (role[n] >= ELECTED)

/* In nodes.conf. */
int witness_record[MAX_WITNESSES];
byte witness_promise[MAX_WITNESSES];
byte saved_term[MAX_NODES]; /* the highest of a record, or of a LEASE that it has answered */

/* Kept or lost together. */
bit incarnation[MAX_NODES];
bit has_write[MAX_NODES];

/* In memory. A restart may keep the record. */
byte role[MAX_NODES];
int record[MAX_NODES];      /* the newest one that the node has learnt or proposed */
byte known_term[MAX_NODES]; /* for a candidate or a primary, its own ballot */
byte replies[MAX_NODES];  /* witnesses that sent PROMISE, or STORED for the newest proposal */
bit proposing[MAX_NODES]; /* the newest proposal has no majority yet */
byte listed[MAX_NODES];   /* replicas in the stored record or in a later proposal */
byte joining[MAX_NODES];  /* replicas that the primary waits for but has not proposed */
byte behind[MAX_NODES];   /* joiners that lack a part of the log from before their join */
byte unaware[MAX_NODES];  /* joiners that have not answered a LEASE that names them */
byte acked[MAX_NODES];    /* replicas that have acknowledged the write */
byte granted[MAX_NODES];  /* replicas whose lease promise is valid on this primary's clock */
bit promise_runs[MAX_NODES];
bit may_drop[MAX_NODES]; /* the newest LEASE said that this node is in no set */

/* History, for the bounds and the properties. */
#define NEVER 255
byte ballot_owner[4] = NEVER;
byte proposals, data_losses;
byte off_since = NEVER; /* the lowest term with a record that is off */
bit written;
byte answered_in = NEVER; /* the lowest term in which a reply depended on the write */

hidden byte i, j, leases, not_newer;
hidden int candidate_record, swapped;

#define WAIT_SET(p) (listed[p] | joining[p])
#define SERVES(p) \
    (MODE(record[p]) != OFF && \
     (role[p] == SERVING || MUTANT(serve_before_first_record) && HAS_TERM(p)))
#define LEASE_SET(p) \
    (WAIT_SET(p) & (MUTANT(lease_ignores_proposals) && proposing[p] -> MEMBERS(record[p]) : 63))
/* Without LEASES, every primary believes that it has a lease. No write may be lost even then. */
#define HAS_LEASE(p) (SERVES(p) && (!LEASES || (LEASE_SET(p) & ~granted[p]) == 0))
#define READY(p) (joining[p] & ~behind[p] & ~unaware[p])

/* Witnesses that are in the same lists are interchangeable, so states that differ only in their
 * order are merged. */
#define SAME_LISTS(v, w) \
    ((LIST(0) >> (v) & 1) == (LIST(0) >> (w) & 1) && \
     (LIST(1 % LISTS) >> (v) & 1) == (LIST(1 % LISTS) >> (w) & 1) && \
     (LIST(2 % LISTS) >> (v) & 1) == (LIST(2 % LISTS) >> (w) & 1))
#define SORT_KEY(w) \
    (witness_record[w] << 5 | witness_promise[w] << 3 | (replies[0] >> (w) & 1) << 2 | \
     (replies[1] >> (w) & 1) << 1 | replies[2] >> (w) & 1)
inline sort_witnesses()
{
    i = 1;
    do
    :: i >= WITNESS_COUNT -> break
    :: i < WITNESS_COUNT && SORT_KEY(i - 1) < SORT_KEY(i) && SAME_LISTS(i - 1, i) ->
        swapped = witness_record[i];
        witness_record[i] = witness_record[i - 1];
        witness_record[i - 1] = swapped;
        swapped = witness_promise[i];
        witness_promise[i] = witness_promise[i - 1];
        witness_promise[i - 1] = swapped;
        for (j : 0 .. NODES - 1) {
            replies[j] = replies[j] ^ ((replies[j] >> i ^ replies[j] >> i - 1) & 1) * 3 << i - 1
        }
        i = 1
    :: else -> i++
    od
}

/* Ends every step: discards values that no later step reads, and checks the properties. */
inline check()
{
    sort_witnesses();
    leases = 0;
    for (i : 0 .. NODES - 1) {
        granted[i] = granted[i] & WAIT_SET(i);
        acked[i] = acked[i] & WAIT_SET(i);
        behind[i] = behind[i] & joining[i];
        unaware[i] = unaware[i] & joining[i];
        leases = leases + HAS_LEASE(i);
        REQUIRE(no_lost_write, has_write[i] || !HAS_TERM(i) || known_term[i] < answered_in);
        REQUIRE(off_is_final, !HAS_TERM(i) || known_term[i] < off_since || MODE(record[i]) != ON);
        REQUIRE(no_stale_read, !LEASES || has_write[i] || answered_in == NEVER ||
                !(HAS_LEASE(i) || MUTANT(read_without_lease) && SERVES(i)))
    }
    for (i : 0 .. NODES - 1) {
        promise_runs[i] = promise_runs[i] && (granted[0] | granted[1] | granted[2]) & ME(i)
    }
    REQUIRE(one_lease, !LEASES || leases <= 1)
}

inline step_down(n)
{
    role[n] = REPLICA;
    replies[n] = 0;
    proposing[n] = 0;
    listed[n] = 0;
    joining[n] = 0
}

#define NEXT_VERSION(p) (role[p] == ELECTED -> 0 : VERSION(record[p]) + 1)
#define PROPOSE(p, members, old, new) \
    record[p] = RECORD(known_term[p], NEXT_VERSION(p), MODE(record[p]), members, old, new); \
    start_proposal(p)
inline start_proposal(p)
{
    saved_term[p] = known_term[p];
    proposals = proposals + (role[p] != ELECTED);
    role[p] = (role[p] == ELECTED -> FIRST_RECORD : role[p]);
    listed[p] = (MUTANT(leave_before_stored) -> 0 : listed[p]) | MEMBERS(record[p]) & ~ME(p);
    joining[p] = joining[p] & ~listed[p];
    replies[p] = 0;
    proposing[p] = 1
}

inline lose_data(n)
{
    data_losses++;
    has_write[n] = 0;
    may_drop[n] = 0;
    incarnation[n] = !MUTANT(incarnation_kept);
    step_down(n)
}

/* Fails if n is a member of a record that an election can still adopt. */
inline require_not_electable(n)
{
    for (i : 0 .. WITNESS_COUNT + NODES - 1) {
        candidate_record = (i < NODES -> record[i] : witness_record[i - NODES]);
        not_newer = 0;
        for (j : 0 .. WITNESS_COUNT - 1) {
            not_newer = not_newer | (witness_record[j] <= candidate_record) << j
        }
        REQUIRE(members_keep_data,
                !(MEMBERS(candidate_record) & ME(n)) || !QUORUM(not_newer, candidate_record))
    }
}

#define MAY_STAND(n, ballot) \
    (ballot <= ELECTIONS && ballot > known_term[n] && \
     (ballot_owner[ballot] == NEVER || ballot_owner[ballot] == n) && \
     (!promise_runs[n] || MUTANT(stand_during_promise)))
inline stand(n, ballot)
{
    step_down(n);
    role[n] = CANDIDATE;
    known_term[n] = ballot;
    ballot_owner[ballot] = n;
    check()
}

#define PREPARED(n) \
    (MUTANT(prepare_minority) -> replies[n] != 0 : \
    (MUTANT(prepare_new_list_only) -> MAJORITY(replies[n], NEW(record[n])) : \
     QUORUM(replies[n], record[n])))
#define MAY_PROPOSE(p) (role[p] == SERVING && proposals < PROPOSALS && MODE(record[p]) != OFF)
#define MAY_LOSE_DATA(n) (data_losses < DATA_LOSSES && incarnation[n] == 0)
#define NEXT_LIST(r) ((NEW(r) + 1) % LISTS)

proctype node(byte n)
{
end:
    do
    /* Elections. A ballot belongs to one node, which may repeat it after a restart. */
    :: d_step { MAY_STAND(n, 1) -> stand(n, 1) }
    :: d_step { MAY_STAND(n, 2) -> stand(n, 2) }
    :: d_step { MAY_STAND(n, 3) -> stand(n, 3) }
    :: d_step {
        role[n] == CANDIDATE && PREPARED(n) && MODE(record[n]) != OFF &&
        (MEMBERS(record[n]) & ME(n) || MUTANT(elect_outsider)) ->
        REACHED(joint_record_adopted, JOINT(record[n]) && n != 0);
        REACHED(rejoined_node_elected, incarnation[n] && answered_in != NEVER);
        REACHED(two_primaries, HAS_TERM((n + 1) % NODES));
        role[n] = ELECTED;
        replies[n] = 0;
        check()
    }
    :: d_step {
        role[n] == ELECTED ->
        PROPOSE(n, ME(n) | READY(n),
                (MUTANT(first_record_leaves_joint) -> NEW(record[n]) : OLD(record[n])),
                NEW(record[n]));
        check()
    }

    /* A change of witnesses: first both lists, then the new list alone. */
    :: d_step {
        LISTS > 1 && MAY_PROPOSE(n) && !JOINT(record[n]) ->
        PROPOSE(n, MEMBERS(record[n]),
                (MUTANT(no_joint_record) -> NEXT_LIST(record[n]) : NEW(record[n])),
                NEXT_LIST(record[n]));
        check()
    }
    :: d_step {
        MAY_PROPOSE(n) && JOINT(record[n]) && (!proposing[n] || MUTANT(leave_joint_early)) ->
        PROPOSE(n, MEMBERS(record[n]), NEW(record[n]), NEW(record[n]));
        check()
    }

    /* Switching off. Any node that learns of a record that is off may serve asynchronously. */
    :: d_step {
        SWITCH_OFF && MAY_PROPOSE(n) && (MODE(record[n]) == ON || !proposing[n]) ->
        record[n] = record[n] + ((MUTANT(off_without_closing) -> OFF : 1) << 10);
        PROPOSE(n, MEMBERS(record[n]), OLD(record[n]), NEW(record[n]));
        off_since = (MODE(record[n]) == OFF -> MIN(off_since, known_term[n]) : off_since);
        REACHED(successor_switches_off, n != 0 && MODE(record[n]) == OFF);
        check()
    }

    /* The write runs immediately. Its reply, or that of a later read, waits for the commit. */
    :: d_step {
        WRITES && !written && SERVES(n) ->
        written = 1;
        has_write[n] = 1;
        check()
    }
    :: d_step {
        has_write[n] && known_term[n] < answered_in && HAS_LEASE(n) &&
        ((MUTANT(commit_ignores_joiners) -> listed[n] : WAIT_SET(n)) & ~acked[n]) == 0 ->
        answered_in = known_term[n];
        REACHED(answered_with_replicas, listed[n]);
        REACHED(answered_alone, known_term[n] == 0 && !listed[n]);
        REACHED(answered_by_successor, n != 0);
        REACHED(answered_with_new_witnesses, n != 0 && OLD(record[n]) != 0);
        check()
    }
    :: d_step {
        MUTANT(commit_on_one_ack) && HAS_LEASE(n) && acked[n] && known_term[n] < answered_in ->
        answered_in = known_term[n];
        check()
    }

    /* The node's lease promise runs out, or the primary releases it for a manual failover. */
    :: d_step {
        (granted[0] | granted[1] | granted[2]) & ANY_INCARNATION(n) ->
        promise_runs[n] = 0;
        for (i : 0 .. NODES - 1) {
            granted[i] = granted[i] & (MUTANT(lease_outlives_promise) -> 63 : ~ANY_INCARNATION(n))
        }
        check()
    }

    /* A restart with the data, or a demotion. A restarted node waits as if it had just promised. */
    :: d_step {
        role[n] != REPLICA || known_term[n] != saved_term[n] || MUTANT(restart_forgets_promise) ->
        step_down(n);
        promise_runs[n] = promise_runs[n] && !MUTANT(restart_forgets_promise);
        known_term[n] = (MUTANT(restart_forgets_term) -> 0 : saved_term[n]);
        check()
    }
    /* Only a witness must save a record. Another node may start with an old one. */
    :: d_step {
        SPREAD && role[n] == REPLICA && record[n] != INITIAL_RECORD ->
        record[n] = INITIAL_RECORD;
        check()
    }
    /* A restart without the data. */
    :: d_step { MAY_LOSE_DATA(n) -> lose_data(n); check() }
    /* A full resync, from any node. */
    :: d_step {
        MAY_LOSE_DATA(n) && !HAS_TERM(n) && (may_drop[n] || MUTANT(drop_without_permission)) ->
        require_not_electable(n);
        REACHED(old_primary_resyncs, n == 0 && has_write[n] && answered_in == NEVER);
        lose_data(n);
        check()
    }
    od
}

#define PERMITS(p, r) \
    (RESYNCS && MAY_LOSE_DATA(r) && !(WAIT_SET(p) & ME(r)) && \
     (role[p] == SERVING || MUTANT(permission_before_first_record)))

/* What passes between a primary p and a replica r. */
proctype pair(byte p, r)
{
end:
    do
    /* The replication stream and its acknowledgement. */
    :: d_step {
        has_write[p] && !HAS_TERM(r) && (!has_write[r] || WAIT_SET(p) & ME(r) & ~acked[p]) ->
        has_write[r] = 1;
        acked[p] = acked[p] | ME(r);
        behind[p] = behind[p] & ~ME(r);
        check()
    }
    /* LEASE and its answer, unless they would change nothing. */
    :: d_step {
        HAS_TERM(p) && !HAS_TERM(r) &&
        (known_term[r] <= known_term[p] || MUTANT(lease_from_older_term)) &&
        (known_term[r] < known_term[p] || unaware[p] & ME(r) || may_drop[r] != PERMITS(p, r) ||
         LEASES && WAIT_SET(p) & ~granted[p] & ME(r)) ->
        if
        :: known_term[r] < known_term[p] -> known_term[r] = known_term[p]; step_down(r)
        :: else
        fi;
        saved_term[r] = known_term[r];
        promise_runs[r] = 1;
        granted[p] = granted[p] | (LEASES -> ME(r) : 0);
        unaware[p] = unaware[p] & ~ME(r);
        may_drop[r] = PERMITS(p, r);
        check()
    }
    /* A join starts, is abandoned, or is proposed. */
    :: d_step {
        JOINS && HAS_TERM(p) && !(WAIT_SET(p) & ME(r)) &&
        (role[p] == ELECTED || proposals < PROPOSALS) ->
        joining[p] = joining[p] & ~ANY_INCARNATION(r) | ME(r);
        behind[p] = behind[p] | (has_write[p] && !MUTANT(join_without_log) -> ME(r) : 0);
        unaware[p] = unaware[p] | (MUTANT(join_without_lease) -> 0 : ME(r));
        check()
    }
    :: d_step {
        joining[p] & ANY_INCARNATION(r) ->
        joining[p] = joining[p] & ~ANY_INCARNATION(r);
        check()
    }
    :: d_step {
        MAY_PROPOSE(p) && READY(p) & ANY_INCARNATION(r) ->
        PROPOSE(p, MEMBERS(record[p]) & ~ANY_INCARNATION(r) | READY(p) & ANY_INCARNATION(r),
                OLD(record[p]), NEW(record[p]));
        check()
    }
    /* A removal is proposed. */
    :: d_step {
        MAY_PROPOSE(p) && MEMBERS(record[p]) & ANY_INCARNATION(r) ->
        PROPOSE(p, MEMBERS(record[p]) & ~ANY_INCARNATION(r), OLD(record[p]), NEW(record[p]));
        check()
    }
    od
}

#define STORED(p) \
    (MUTANT(store_minority) || \
     (MUTANT(store_new_list_only) -> MAJORITY(replies[p], NEW(record[p])) : \
     (MUTANT(store_old_list_only) -> MAJORITY(replies[p], OLD(record[p])) : \
      QUORUM(replies[p], record[p]))))
#define ASKS(n, w) ((WITNESSES(record[n]) & ~replies[n]) >> w & 1)

/* What passes between a node n and a witness w. */
proctype contact(byte n, w)
{
end:
    do
    /* PREPARE and PROMISE. */
    :: d_step {
        role[n] == CANDIDATE && ASKS(n, w) &&
        (known_term[n] >= witness_promise[w] || MUTANT(promise_lower_ballot)) ->
        witness_promise[w] = known_term[n];
        replies[n] = replies[n] | 1 << w;
        record[n] = (MUTANT(ignore_newer_record) -> record[n] : MAX(record[n], witness_record[w]));
        check()
    }
    /* STORE and STORED. */
    :: d_step {
        proposing[n] && ASKS(n, w) &&
        (known_term[n] >= witness_promise[w] || MUTANT(store_below_promise)) ->
        witness_promise[w] = MAX(witness_promise[w], known_term[n]);
        witness_record[w] = MAX(witness_record[w], record[n]);
        replies[n] = replies[n] | 1 << w;
        if
        :: STORED(n) ->
            role[n] = SERVING;
            proposing[n] = 0;
            replies[n] = 0;
            listed[n] = MEMBERS(record[n]) & ~ME(n)
        :: else
        fi;
        check()
    }
    /* Records also spread without acknowledgement, in both directions and regardless of promises.
     * This includes a STORE that arrives after its sender has crashed. */
    :: d_step {
        SPREAD && record[n] > witness_record[w] ->
        witness_record[w] = record[n];
        witness_promise[w] = MAX(witness_promise[w], TERM(record[n]));
        check()
    }
    :: d_step {
        SPREAD && role[n] == REPLICA && witness_record[w] > record[n] ->
        record[n] = witness_record[w];
        known_term[n] = MAX(known_term[n], TERM(record[n]));
        saved_term[n] = MAX(saved_term[n], TERM(record[n]));
        check()
    }
    :: d_step {
        MUTANT(witness_forgets) && n == 0 ->
        witness_record[w] = 0;
        witness_promise[w] = 0;
        check()
    }
    od
}

/* Node 0 serves in term 0. */
init
{
    byte a, b;
    atomic {
        read_parameters();
        for (a : 0 .. NODES - 1) {
            record[a] = INITIAL_RECORD;
            run node(a);
            for (b : 0 .. NODES - 1) {
                if
                :: a != b -> run pair(a, b)
                :: else
                fi
            }
            for (b : 0 .. WITNESS_COUNT - 1) {
                witness_record[b] = record[0];
                run contact(a, b)
            }
        }
        listed[0] = MEMBERS(record[0]) & ~ME(0);
        role[0] = SERVING
    }
}

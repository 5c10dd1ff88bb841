/* CLUSTER VOTERS ACCEPT-LOSS (docs/internals/adr/0039-explicit-voters.md), for one shard.
 *
 * The nodes in SHARD have data, and node 0 starts as their primary. Node 3 is an arbiter. Before
 * the command, the set of reachable nodes changes STOPS times, so the nodes that are lost in the
 * end may have elected, written and changed the in-sync set unheard. Afterwards they may return.
 *
 * The properties are the manual's promises:
 *
 *   resumes               The shard serves again, unless the reply has said that it stays down.
 *   no_lost_write         Only writes that a surviving member lacks are lost, and all of them only
 *                         with EMPTY. With SYNCHRONOUS, no write after the command is lost.
 *   survivor_keeps_shard  A returning node gives way, and a late survivor does not depose another.
 *
 * An election, a round of the witnesses and a change of the voters are one step each, because
 * sync_replication.pml and voters.pml check them. The latter also has the forced ballot.
 *
 * Assumptions: the lost nodes have stopped, hear a survivor first when they return, and have not
 * run the command themselves. The survivors agree on their primary when they answer the command. */

#include "parameters.pml"

#define ARBITER 3
#define NONE 255
#define FLOOR 8 /* above the epochs and terms that can be won before the command */
#define VOTERS_MAX 4
#define OLD_INCARNATION 16 /* a member that has restarted, and never answers again */

#define INITIAL 0
#define FORCED 1
#define RESTORED 2

/* Writes, as bits of data[]. */
#define FIRST_WRITE 1
#define EARLY_WRITE 2
#define LATE_WRITE 4

byte state, voters;
byte epoch[4];
byte claim[4];                 /* the newest that the node knows: 4 * config epoch + primary */
short version[4];              /* of its shard record: 64 * term + 16 * leader + changes */
byte members[4], witnesses[4]; /* of that record */
byte data[4];
/* Sets of nodes. */
byte up, informed; /* informed: it has the newest record of the voters */
byte leading;      /* it has a term */
byte synced;       /* an asynchronous replica that has its primary's data */
byte aged, absent; /* it has exceeded cluster-replica-validity-factor, or missed a slot migration */
byte silent;       /* an asynchronous primary that has restarted empty */
byte appointed;
byte accepting; /* it may win a term without being a member */
byte pending;   /* it resumes by itself if it turns out to be outside the in-sync set */
/* The observer. */
byte stops, restarts, written, acknowledged;
byte heir = NONE; /* the primary that has to keep the shard */
bit must_resume;
bit finished; /* only the nodes still act, until they are at rest */
hidden byte i, j, granting, serving, holding, chosen, kept;

#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define MAJORITY(list, set) (2 * COUNT((list) & (set)) > COUNT(list))
#define LOWEST(set) ((set) & -(set))
#define ALL (SHARD | BIT(ARBITER))
#define ACTIVE (up & ~silent)
#define OWNER(n) (claim[n] % 4)
#define PRIMARY(n) (OWNER(n) == (n))
#define MEMBER(n) HAS(members[n], n)
#define MEMBERS (MEMBER(0) | MEMBER(1) << 1 | MEMBER(2) << 2)
#define PRIMARIES (PRIMARY(0) | PRIMARY(1) << 1 | PRIMARY(2) << 2)
#define WITH_DATA ((data[0] != 0) | (data[1] != 0) << 1 | (data[2] != 0) << 2)
#define FOLLOWERS(n) ((OWNER(0) == (n)) | (OWNER(1) == (n)) << 1 | (OWNER(2) == (n)) << 2)
/* The nodes whose entry is greater than that of node n. */
#define AHEAD(a, n) ((a[0] > a[n]) | (a[1] > a[n]) << 1 | (a[2] > a[n]) << 2 | (a[3] > a[n]) << 3)
#define AGREED(a, set) \
    (!((set) & ((AHEAD(a, 0) & (set)) != 0 | ((AHEAD(a, 1) & (set)) != 0) << 1 | \
                ((AHEAD(a, 2) & (set)) != 0) << 2 | ((AHEAD(a, 3) & (set)) != 0) << 3)))

#define QUORUM(n) (HAS(informed, n) && MAJORITY(voters, ACTIVE & informed))
#define IS_FORCED(n) (state == FORCED && HAS(informed, n))
#define SURVIVOR(n) (IS_FORCED(n) && HAS(voters, n))
#define COUNTED(n) \
    (!IS_FORCED(n) || MUTANT(lost_witnesses_count) -> witnesses[n] : \
     ((witnesses[n] & voters) != 0 || MUTANT(no_witness_is_left) -> witnesses[n] & voters : voters))
#define ROUND(n) (MAJORITY(COUNTED(n), up) && !(AHEAD(version, n) & COUNTED(n) & up))
#define SERVES(n) \
    (HAS(ACTIVE & SHARD, n) && PRIMARY(n) && QUORUM(n) && \
     (!SYNCHRONOUS || HAS(leading, n) && !(members[n] & (~up | AHEAD(version, n)))))
#define IN_SERVICE (SERVES(0) || SERVES(1) || SERVES(2))

/* Node n takes the greatest value that one of the nodes has. */
#define MAXIMUM_TAKE(a, n, nodes) \
    for (j : 0 .. 3) { a[n] = (HAS(nodes, j) && a[j] > a[n] -> a[j] : a[n]) }

inline claims_take(n, nodes)
{
    MAXIMUM_TAKE(epoch, n, nodes);
    i = PRIMARY(n);
    MAXIMUM_TAKE(claim, n, nodes);
    if
    :: i && !PRIMARY(n) ->
       leading = leading & ~BIT(n);
       silent = silent & ~BIT(n);
       accepting = accepting & ~BIT(n)
    :: else
    fi
}

inline record_copy(to, from)
{
    version[to] = version[from];
    members[to] = members[from];
    witnesses[to] = witnesses[from];
    leading = leading & ~BIT(to)
}

inline record_store(n)
{
    for (i : 0 .. 3) {
        if
        :: HAS(granting, i) && version[i] < version[n] -> record_copy(i, n)
        :: else
        fi
    }
    skip
}

inline term_win(n)
{
    granting = COUNTED(n) & up;
    i = version[n] / 64;
    i = (IS_FORCED(n) && i < FLOOR && !MUTANT(term_without_floor) -> FLOOR : i);
    version[n] = 64 * (i + 1) + 16 * n;
    members[n] = BIT(n);
    leading = leading | BIT(n);
    accepting = accepting & ~BIT(n);
    record_store(n)
}

inline promote(n)
{
    epoch[n]++;
    claim[n] = 4 * epoch[n] + n;
    synced = synced & ~BIT(n);
    heir = (state == INITIAL -> NONE : n)
}

inline lead_with_own_data(n)
{
    if
    :: !PRIMARY(n) -> promote(n)
    :: else
    fi;
    accepting = accepting | (SYNCHRONOUS && !MEMBER(n)) << n;
    silent = (MUTANT(appointed_stays_silent) -> silent : silent & ~BIT(n));
    appointed = appointed & ~BIT(n);
    pending = pending & ~BIT(n)
}

inline forced_record_take(n)
{
    informed = informed | BIT(n);
    MAXIMUM_TAKE(epoch, n, up & informed);
    leading = (MUTANT(old_term_continues) -> leading : leading & ~BIT(n));
    if
    :: SURVIVOR(n) ->
       pending = pending | (SYNCHRONOUS && !MUTANT(late_outsider_waits)) << n;
       i = FLOOR + (MUTANT(current_epoch_among_primaries) -> 0 : VOTERS_MAX);
       epoch[n] = (epoch[n] < i && !MUTANT(current_epoch_stays) -> i : epoch[n]);
       i = (MUTANT(epoch_by_arrival) -> epoch[n] + 1 : FLOOR + COUNT(voters >> (n + 1)));
       if
       :: PRIMARY(n) && claim[n] / 4 < i && !MUTANT(config_epoch_stays) -> claim[n] = 4 * i + n
       :: else
       fi
    :: else
    fi
}

inline survivor_inform(n)
{
    forced_record_take(n);
    REACHED(primary_informed_late, PRIMARY(n) && heir != NONE);
    if
    :: heir == NONE && PRIMARY(n) && HAS(ACTIVE | appointed, n) -> heir = n
    :: else
    fi
}

/* A voter sends its shard record before its vote. Otherwise a returning member and its returning
 * witnesses would agree on their old one. */
#define ELECTABLE(n) \
    (SYNCHRONOUS -> \
     MEMBER(n) && ROUND(n) && !(AHEAD(data, n) & MEMBERS & up) && \
     (!(AHEAD(version, n) & voters & up & informed) || MUTANT(vote_without_record)) : \
     HAS(synced, n) && (!HAS(aged, n) || SURVIVOR(n) && !MUTANT(old_data_bars)) && \
     (!HAS(absent, n) || SURVIVOR(n) && !MUTANT(absent_mark_bars)))
#define PRIMARY_FAILS(n) \
    (!HAS(ACTIVE & informed, OWNER(n)) || \
     SYNCHRONOUS && !HAS(members[n] | accepting | appointed, OWNER(n)))

proctype node(byte n)
{
end:
    do
    :: d_step { HAS(up, n) && (AHEAD(claim, n) & ACTIVE) -> claims_take(n, ACTIVE) }
    :: d_step {
        HAS(up, n) && (AHEAD(version, n) & up) ->
        for (i : 0 .. 3) {
            if
            :: HAS(up, i) && version[i] > version[n] -> record_copy(n, i)
            :: else
            fi
        }
        skip
    }
    :: d_step { HAS(up & ~informed, n) -> survivor_inform(n) }

    :: d_step {
        HAS(ACTIVE & SHARD, n) && !PRIMARY(n) && PRIMARY_FAILS(n) && QUORUM(n) && ELECTABLE(n) &&
        !(AHEAD(claim, n) & voters & ACTIVE & informed) ->
        granting = voters & ACTIVE & informed;
        MAXIMUM_TAKE(epoch, n, granting);
        promote(n);
        for (chosen : 0 .. 3) {
            if
            :: HAS(granting, chosen) -> claims_take(chosen, BIT(n))
            :: else
            fi
        }
        if
        :: SYNCHRONOUS -> term_win(n)
        :: else
        fi
    }
    :: d_step {
        SYNCHRONOUS && HAS(up & informed & ~leading, n) && PRIMARY(n) &&
        (MEMBER(n) || HAS(accepting, n)) && ROUND(n) && !(AHEAD(claim, n) & COUNTED(n) & up) ->
        term_win(n)
    }
    /* The leader drops failed replicas, resynchronises the others, and follows the voters. */
    :: d_step {
        HAS(up & informed & leading, n) && ROUND(n) && MAJORITY(voters, up) &&
        (members[n] != (FOLLOWERS(n) & SHARD & up) || witnesses[n] != voters) ->
        granting = (COUNTED(n) | voters) & up;
        version[n]++;
        members[n] = FOLLOWERS(n) & SHARD & up;
        witnesses[n] = voters;
        for (i : 0 .. 2) {
            data[i] = (HAS(members[n], i) -> data[n] : data[i])
        }
        record_store(n)
    }
#define NEXT_WRITE (state == INITIAL -> EARLY_WRITE : LATE_WRITE)
    :: d_step {
        SYNCHRONOUS && SERVES(n) && !(written & NEXT_WRITE) ->
        written = written | NEXT_WRITE;
        acknowledged = acknowledged | NEXT_WRITE;
        for (i : 0 .. 2) {
            data[i] = (HAS(members[n], i) -> data[i] | NEXT_WRITE : data[i])
        }
        skip
    }
    :: d_step {
        SERVES(n) && (acknowledged & ~data[n]) ->
        REQUIRE(no_lost_write, false);
        acknowledged = 0
    }

    :: d_step { HAS(appointed & informed, n) -> lead_with_own_data(n) }
    /* A survivor finds after the command that it is outside the in-sync set. */
    :: d_step {
        HAS(SHARD & ~accepting & ~appointed, n) && SYNCHRONOUS && SURVIVOR(n) && !MEMBER(n) &&
        (HAS(pending, n) && version[n] / 64 <= FLOOR || MUTANT(loss_accepted_again)) &&
        (((voters | up) & SHARD) == BIT(n) || MUTANT(outsider_ignores_siblings)) &&
        (data[n] != 0 || MUTANT(late_outsider_may_be_empty)) ->
        REACHED(late_outsider_resumes, true);
        lead_with_own_data(n)
    }
    od
}

/* Node n receives the command. A survivor that is `loading` does not know yet what it has. */
inline command(n)
{
    serving = (SYNCHRONOUS -> MEMBERS : PRIMARIES & ~silent | synced);
    serving = SHARD & up & (loading -> ALL : serving);
    holding = SHARD & up & WITH_DATA & ~serving;
    if
    :: serving != 0 && !(MUTANT(appoint_beside_member) && holding != 0) -> chosen = 0
    :: else ->
       if
       :: holding != 0 && !MUTANT(appoint_primary_before_copy) ->
          chosen = (COUNT(holding) == 1 || MUTANT(appoint_any_copy) -> LOWEST(holding) : 0)
       :: else -> chosen = ((PRIMARIES & up) != 0 -> PRIMARIES & up : LOWEST(SHARD & up))
       fi
    fi;
    if
    :: (chosen & ~WITH_DATA) != 0 && !allows_empty && !MUTANT(empty_without_consent) ->
       REACHED(refused_as_empty, true)
    :: else ->
       /* The writes that the operator gives up. */
       kept = 0;
       granting = (SYNCHRONOUS && (MEMBERS & up) != 0 -> MEMBERS : WITH_DATA) & up;
       for (i : 0 .. 2) {
           kept = kept | (HAS(granting, i) -> data[i] : 0)
       }
       for (i : 0 .. 2) {
           kept = kept & (SYNCHRONOUS && HAS(MEMBERS & up, i) -> data[i] : kept)
       }
       kept = kept | (allows_empty -> 0 : FIRST_WRITE);
       acknowledged = (MAJORITY(voters, ACTIVE) -> acknowledged : acknowledged & kept);
       REACHED(resumed_empty, (chosen & ~WITH_DATA) != 0);
       REACHED(left_to_the_operator, serving == 0 && COUNT(holding) > 1);
       must_resume = (loading -> (SHARD & up & WITH_DATA) != 0 :
                      (serving | chosen) != 0 && (COUNT(SHARD & up) == 1 || AGREED(version, up)));

       appointed = (MUTANT(appoint_nobody) -> 0 : chosen);
       state = FORCED;
       informed = 0;
       if
       :: MUTANT(list_only_receiver) -> voters = BIT(n)
       :: MUTANT(list_lost_voters) -> voters = voters | up
       :: MUTANT(list_silent_primary) -> voters = up
       :: else -> voters = ACTIVE | appointed
       fi;
       survivor_inform(n)
    fi
}

inline restart(n, survives)
{
    restarts++;
    data[n] = data[n] & survives;
    for (i : 0 .. 3) {
        members[i] = (HAS(members[i], n) -> members[i] & ~BIT(n) | OLD_INCARNATION : members[i])
    }
    leading = leading & ~BIT(n);
    pending = pending & ~BIT(n);
    synced = (data[n] != 0 -> synced : synced & ~BIT(n));
    silent = silent | (!SYNCHRONOUS && PRIMARY(n) && data[n] == 0) << n;
    must_resume = 0
}

/* An appointment takes effect within a tick, and a term within a round trip. */
#define CALM ((appointed | accepting) == 0)

/* What the operator and the faults do to node n. */
proctype outside(byte n)
{
    bit allows_empty, loading;
end:
    do
#define ACCEPTS_COMMAND \
    (state == INITIAL && HAS(SHARD & up, n) && AGREED(claim, up) && \
     (!MAJORITY(voters, ACTIVE) || MUTANT(force_with_quorum)))
    :: atomic {
        !finished && ACCEPTS_COMMAND ->
        if
        :: skip
        :: allows_empty = 1
        :: SYNCHRONOUS && (SHARD & up) == BIT(n) -> loading = 1
        fi;
        d_step { command(n); allows_empty = 0; loading = 0 }
    }

#define MAY_RESTART \
    (!finished && HAS(SHARD & up, n) && restarts < RESTARTS && CALM && \
     (SYNCHRONOUS || state == INITIAL))
    :: d_step { MAY_RESTART -> restart(n, 0) }
    :: d_step { MAY_RESTART && SYNCHRONOUS -> restart(n, FIRST_WRITE) }

#define MAY_FALL_BEHIND (state == INITIAL && HAS(synced & ~aged & ~absent, n))
    :: d_step { MAY_FALL_BEHIND && !HAS(ACTIVE, OWNER(n)) -> aged = aged | BIT(n) }
    :: d_step { MAY_FALL_BEHIND && !HAS(up, n) && IN_SERVICE -> absent = absent | BIT(n) }

    /* A lost node returns. If the shard has not resumed, the node may be elected on a record that
     * only the lost witnesses know to be outdated. */
    :: d_step {
        !finished && state != INITIAL && HAS(ALL & ~up, n) && CALM ->
        if
        :: !IN_SERVICE && !(written & LATE_WRITE) ->
           must_resume = 0;
           acknowledged = acknowledged & (MEMBER(n) -> data[n] : acknowledged)
        :: else
        fi;
        REACHED(unheard_primary_returned, PRIMARY(n) && n != 0 && heir != NONE);
        claims_take(n, up & informed);
        forced_record_take(n);
        leading = leading & ~BIT(n);
        up = up | BIT(n)
    }
    /* CLUSTER VOTERS SET lists the nodes that run. */
    :: d_step {
        !finished && RESTORES && state == FORCED && HAS(up, n) && (up & ~informed) == 0 &&
        CALM && (MAJORITY(witnesses[n], up) || MUTANT(set_before_new_witnesses)) ->
        REACHED(voters_restored, true);
        state = RESTORED;
        voters = up;
        pending = 0
    }
    od
}

init
{
    byte n;
    atomic {
        read_parameters();
        up = ALL;
        informed = ALL;
        voters = VOTERS;
        leading = SYNCHRONOUS;
        synced = (SYNCHRONOUS -> 0 : SHARD & ~1);
        acknowledged = FIRST_WRITE;
        for (n : 0 .. 3) {
            data[n] = (HAS(SHARD, n) -> FIRST_WRITE : 0);
            members[n] = (SYNCHRONOUS && HAS(ALL, n) -> SHARD : 0);
            witnesses[n] = VOTERS;
            run node(n);
            run outside(n)
        }
        n = 0
    }
    do
    :: atomic {
        state == INITIAL && stops < STOPS ->
        stops++;
        select (n : 1 .. 15);
        up = n & ALL;
        n = 0
    }
    :: timeout || state != INITIAL -> finished = 1; break
    od;
    timeout;
    REQUIRE(resumes, !must_resume || IN_SERVICE);
    REQUIRE(survivor_keeps_shard, heir == NONE || (ACTIVE & SHARD & ~FOLLOWERS(heir)) == 0)
}

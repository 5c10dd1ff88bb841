/* One planned switchover between two sites, with an abort at any time
 * (docs/internals/adr/0047-switchover-between-sites.md).
 *
 * Each site has one shard of two nodes, and an arbiter; all three vote. Nodes 0 to 2 are the old
 * site, and 3 to 5 the new one. A bus message or a poll is one step, but its result may be used
 * much later. A node that is down, which includes a partition, is flagged FAIL and does not serve:
 * the timing assumption of every failover. Within a site, replication is synchronous: a replica
 * that has been down is not elected until it has caught up.
 *
 * With FULL_DISK, node 4 cannot save an abort. It obeys and spreads it, but counts for no quorum,
 * and forgets it in a restart. */

#include "parameters.pml"

/* The records of each site, in the order in which they replace each other. */
#define OLD_ACTIVE 0
#define DEMOTED 1
#define OLD_STANDBY 2
#define RESUMED 4
#define STANDBY 0
#define PROMOTING 1
#define ABORTED 2
#define ABORTING 3 /* an abort has met a promotion */
#define NEW_ACTIVE 4
#define ABORTED_LATE 5

byte record[6];
byte stored[6], ready[6]; /* the nodes that have reported this node's record, and readiness for it */
bit confirmed[6], fenced[6], down[6], in_sync[6];
bit has_write[6], has_final[6]; /* the one write of the old site, and the final mark */
byte primary[2], faults;
byte saved; /* by node 4, with FULL_DISK */
bit acknowledged, new_site_wrote;

#define SITE(n) ((n) / 3)
#define BIT(n) (1 << (n) % 3)
#define FIRST(n) (SITE(n) * 3)
#define HAS_DATA(n) ((n) % 3 != 2)
#define SIBLING(n) (FIRST(n) + ((n) % 3 == 0))
#define DOWN(n) (down[FIRST(n)] | down[FIRST(n) + 1] << 1 | down[FIRST(n) + 2] << 2)
#define IS_ACTIVE(n) (record[n] == NEW_ACTIVE || (SITE(n) == 0 && record[n] == OLD_ACTIVE))
#define APPLIED(n) (!HAS_DATA(n) || IS_ACTIVE(n) || fenced[n] || MUTANT(report_before_fence))
#define CANNOT_SAVE(r) (FULL_DISK && (r) >= ABORTED && (r) != NEW_ACTIVE)
#define QUORUM(n) (n >= 3 && CANNOT_SAVE(record[n]) -> n == 3 && (stored[n] & 4) != 0 : stored[n] != 0)
#define SETTLED(n) \
    (APPLIED(n) && (QUORUM(n) || MUTANT(settle_without_quorum)) && \
     (((stored[n] | BIT(n) | DOWN(n)) & 3) == 3 || MUTANT(settle_on_quorum_alone)))
#define READY(n) (has_final[n] || MUTANT(promote_without_final_mark))
#define ALL_READY(n) \
    (in_sync[n] && READY(n) && (((ready[n] | BIT(n) | DOWN(n)) & 3) == 3 || MUTANT(promote_without_replicas)))
#define WRITABLE(n) (!down[n] && !fenced[n] && confirmed[n])
#define OLD primary[0]
#define NEW primary[1]

inline store(n, next)
{
    record[n] = next;
    saved = (FULL_DISK && n == 4 && !CANNOT_SAVE(record[n]) -> record[n] : saved);
    stored[n] = 0;
    ready[n] = 0
}

inline receive(n, from)
{
    if
    :: record[from] > record[n] ->
        store(n, (n >= 3 && record[n] == PROMOTING && record[from] == ABORTED &&
                  !MUTANT(abort_hides_promotion) -> ABORTING : record[from]))
    :: else
    fi;
    if
    :: HAS_DATA(n) && record[from] == record[n] && APPLIED(from) ->
        stored[n] = stored[n] | BIT(from);
        ready[n] = ready[n] | (SITE(n) == 1 && in_sync[from] && READY(from) -> BIT(from) : 0)
    :: else
    fi
}

proctype node(byte n)
{
end:
    do
    :: d_step { !down[n] && !down[FIRST(n) + (n + 1) % 3] -> receive(n, FIRST(n) + (n + 1) % 3) }
    :: d_step { !down[n] && !down[FIRST(n) + (n + 2) % 3] -> receive(n, FIRST(n) + (n + 2) % 3) }
    od
}

proctype server(byte n)
{
end:
    do
    :: d_step { !down[n] && !IS_ACTIVE(n) -> fenced[n] = 1 }
    :: d_step { !down[n] && IS_ACTIVE(n) && QUORUM(n) -> fenced[n] = 0; confirmed[n] = 1 }

    /* Faults, and replication within the site. */
    :: d_step {
        faults < FAULTS && FAULTY >> SITE(n) & 1 && DOWN(n) == 0 ->
        faults++;
        down[n] = 1;
        record[n] = (FULL_DISK && n == 4 -> saved : record[n]);
        in_sync[n] = primary[SITE(n)] == n;
        stored[n] = 0;
        ready[n] = 0;
        confirmed[n] = MUTANT(serve_unconfirmed)
    }
    :: d_step { down[n] && FAULTY >> SITE(n) & 1 -> down[n] = 0 }
    :: d_step {
        !down[n] && in_sync[n] && down[primary[SITE(n)]] ->
        in_sync[SIBLING(n)] = 0;
        ready[n] = 0;
        primary[SITE(n)] = n
    }
    :: d_step {
        DOWN(n) == 0 && primary[SITE(n)] != n ->
        in_sync[n] = 1;
        has_write[n] = has_write[SIBLING(n)];
        has_final[n] = has_final[SIBLING(n)]
    }

    /* The operator. Each command first reads the records of the site. */
    :: d_step { n < 3 && !down[n] && record[n] == OLD_ACTIVE && SETTLED(n) -> store(n, DEMOTED) }
    :: d_step {
        ABORTS && n >= 3 && !down[n] && QUORUM(n) && record[n] <= PROMOTING ->
        store(n, (record[n] == STANDBY -> ABORTED : ABORTING))
    }
    :: d_step {
        !down[n] && record[n] == ABORTING && SETTLED(n) &&
            (stored[n] & BIT(SIBLING(n)) || MUTANT(late_abort_without_failed_node)) ->
        store(n, ABORTED_LATE)
    }

    /* The other site's primary polls this node. */
    :: d_step {
        n < 3 && !down[n] && record[n] == DEMOTED && SETTLED(n) && !down[NEW] &&
            record[NEW] == STANDBY && READY(NEW) ->
        store(NEW, (MUTANT(promote_in_one_step) -> NEW_ACTIVE : PROMOTING))
    }
    :: d_step {
        n >= 3 && !down[n] && record[n] >= ABORTED && record[n] != ABORTING && !down[OLD] &&
            record[OLD] == DEMOTED && (SETTLED(n) || MUTANT(resume_before_abort_settles)) ->
        store(OLD, (record[n] == NEW_ACTIVE -> OLD_STANDBY : RESUMED))
    }
    :: d_step { n == OLD && record[n] == DEMOTED && MUTANT(resume_on_timeout) -> store(n, RESUMED) }
    :: d_step {
        n >= 3 && !down[n] && !down[NEW] && record[n] == PROMOTING && SETTLED(n) && ALL_READY(n) ->
        store(n, NEW_ACTIVE)
    }
    od
}

init
{
    byte n;
    atomic {
        read_parameters();
        NEW = 3;
        for (n : 0 .. 5) {
            in_sync[n] = 1;
            confirmed[n] = 1;
            fenced[n] = SITE(n);
            stored[n] = (HAS_DATA(n) -> 7 & ~BIT(n) : 0);
            down[n] = n == 1 && !(FAULTY & 1); /* fewer states where only the new site is of interest */
            run node(n);
            if
            :: HAS_DATA(n) -> run server(n)
            :: else
            fi
        }
    }
end:
    do
    :: d_step {
        WRITABLE(OLD) ->
        acknowledged = 1;
        has_write[OLD] = 1;
        has_write[SIBLING(OLD)] = has_write[SIBLING(OLD)] | in_sync[SIBLING(OLD)];
        REACHED(resumed_after_abort, record[OLD] == RESUMED);
        REQUIRE(one_complete_writer, !new_site_wrote)
    }
    /* The feed. Its final mark needs a settled demotion. */
    :: d_step {
        !down[OLD] && !down[NEW] && record[NEW] != NEW_ACTIVE && !has_final[NEW] ->
        has_write[NEW] = has_write[OLD];
        has_final[NEW] = record[OLD] == DEMOTED && (SETTLED(OLD) || MUTANT(seal_before_settled))
    }
    :: d_step {
        WRITABLE(NEW) ->
        new_site_wrote = 1;
        REACHED(reversed, record[OLD] == OLD_STANDBY && acknowledged);
        REACHED(switched_after_failover, OLD != 0 || NEW != 3);
        REQUIRE(one_complete_writer, has_write[NEW] == acknowledged)
    }
    od
}

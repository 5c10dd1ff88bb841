/* A shard whose members have all lost their incarnations resumes from the most complete copy
 * (ADR 62). A write that was answered is lost only if every member that stored it has lost it.
 *
 * sync_replication.pml shows that the witnesses behave like one register, which is atomic here. The
 * log is modelled instead: each entry has the term that wrote it, and a crash keeps any prefix. One
 * arbitrary answer is tracked. Any node may seek a term at any time, and reports may be old.
 *
 * A node first asks for the positions, and then sends PREPARE with the record under which it has
 * asked. A witness with a newer record refuses, so a change of the record voids the reports. Only one
 * node collects reports at a time: to it, a rival is either a PREPARE or a change of the record. */

#include "parameters.pml"

#define NODES_MAX 3
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define ALL (BIT(NODES) - 1)
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* A log has up to two entries, and two bits for the term of each. Terms start at 1. */
#define LENGTH(log) (((log) > 0) + ((log) > 3))
#define PREFIX(log, length) ((log) & BIT(2 * (length)) - 1)
#define LAST_TERM(log) ((log) > 3 -> (log) >> 2 : (log))
#define EXTENDS(log, start) (PREFIX(log, LENGTH(start)) == (start))
/* A copy with a greater position is more complete. */
#define POSITION(log) ((MUTANT(compare_only_offsets) -> 0 : 4 * LAST_TERM(log)) + LENGTH(log))

/* The register. */
byte promised = 1, members;
#define OPEN 255
byte departed; /* the greatest position at which a member was dropped; OPEN while a replica joins */

byte copy[NODES_MAX];
byte saved_term[NODES_MAX];
byte intact;                  /* the members that still have the incarnation in the record */
byte leading[NODES_MAX];      /* a term whose first record is stored; 0: none */
byte joining;                 /* replicas that the last primary waits for, but the record lacks */
byte candidate, ballot;       /* the node with the highest promise, while ballot is not 0 */
bit resumes;                  /* the witnesses have granted that promise to a chosen copy */
byte asker;                   /* the node that collects reports, while `reported` is not 0 */
byte reported, best;          /* the nodes that have answered it, and their greatest position */

/* History, for the bounds and the properties. */
byte answered; /* the log up to the tracked write; 0: none yet */
byte holders;  /* the nodes that its reply waited for, and that no crash has deprived of it */
byte writes, crashes, changes;

#define LEADS(p) (leading[p] != 0)
#define MAY_STORE(p) (leading[p] == promised && changes < CHANGES)
#define HAS_ACKNOWLEDGED(r, p) \
    (!HAS(members | joining, r) || copy[r] == copy[p] && saved_term[r] == leading[p])
#define LACKS_ANSWER(log) (holders != 0 && !EXTENDS(log, answered))
/* A former member can have an answered write that a copy behind `departed` lacks. */
#define MUST_REPORT(n) \
    ((POSITION(copy[n]) < departed && !MUTANT(ignore_former_members) -> ALL : members) & ~BIT(n))

#define REPORTED(n) (asker == (n) -> reported : 0)
#define IS_CHOSEN(n) \
    ((MUTANT(resume_on_one_report) && REPORTED(n) != 0 || (MUST_REPORT(n) & ~REPORTED(n)) == 0) && \
     (asker != (n) || POSITION(copy[n]) >= best || MUTANT(resume_from_any_copy)))

inline reports_forget()
{
    asker = 0;
    reported = 0;
    best = 0
}

inline record_change()
{
    if
    :: !MUTANT(resume_under_newer_record) -> reports_forget()
    :: else
    fi
}

inline depart(p, dropped)
{
    record_change();
    departed = ((dropped) != 0 -> MAX(departed, POSITION(copy[p])) : departed);
    members = members & ~(dropped);
    intact = intact & members
}

/* It supersedes an earlier candidate, whose first record the witnesses would refuse. */
inline prepare(n, is_chosen)
{
    promised++;
    saved_term[n] = promised;
    leading[n] = 0;
    candidate = n;
    ballot = promised;
    resumes = is_chosen
}

/* The first record of a term lists only its primary. The others join again. */
inline lead(n)
{
    REQUIRE(no_lost_write, !LACKS_ANSWER(copy[n]));
    depart(n, (MUTANT(first_record_forgets_members) -> 0 : members & ~BIT(n)));
    departed = (departed == OPEN -> POSITION(copy[n]) : departed);
    joining = 0;
    members = BIT(n);
    intact = BIT(n);
    leading[n] = ballot;
    ballot = 0;
    candidate = 0;
    resumes = 0
}

inline crash(n, length)
{
    crashes++;
    copy[n] = PREFIX(copy[n], length);
    intact = intact & ~BIT(n);
    holders = holders & ~(!EXTENDS(copy[n], answered) << n);
    leading[n] = 0;
    ballot = (candidate == n -> 0 : ballot);
    if
    :: asker == n -> reports_forget()
    :: else
    fi
}

proctype node(byte n)
{
end:
    do
    :: d_step {
        LEADS(n) && writes < WRITES && LENGTH(copy[n]) < 2 ->
        writes++;
        copy[n] = copy[n] | leading[n] << 2 * LENGTH(copy[n])
    }
    /* All members have acknowledged the log. An old primary's winner does not. */
    :: d_step {
        LEADS(n) && HAS(members, n) && answered == 0 && copy[n] != 0 && intact == members &&
        HAS_ACKNOWLEDGED(0, n) && HAS_ACKNOWLEDGED(1, n) && HAS_ACKNOWLEDGED(2, n) ->
        answered = copy[n];
        holders = members | joining
    }
    /* The record expects a joiner, or no longer does. */
    :: d_step {
        MAY_STORE(n) && members != ALL ->
        changes++;
        record_change();
        departed = (departed == OPEN -> POSITION(copy[n]) : OPEN);
        joining = 0
    }

    /* A restart without a proof that the files are complete. */
    :: d_step { crashes < CRASHES -> crash(n, 2) }
    :: d_step { crashes < CRASHES && LENGTH(copy[n]) > 1 -> crash(n, 1) }
    :: d_step { crashes < CRASHES && LENGTH(copy[n]) > 0 -> crash(n, 0) }

    /* PREPARE of a member, or of a node that will not get to store a record. */
    :: d_step { promised < TERMS -> prepare(n, 0) }
    /* PREPARE with SYNC_RESUMES. */
    :: d_step {
        promised < TERMS && !HAS(intact, n) && IS_CHOSEN(n) ->
        REACHED(resumed_without_former_member, holders != 0 && departed != 0 && REPORTED(n) == 0);
        prepare(n, 1)
    }
    :: d_step { ballot != 0 && candidate == n && HAS(intact, n) -> lead(n) }
    :: d_step {
        ballot != 0 && candidate == n && resumes ->
        REACHED(resumed_from_former_member, holders != 0 && !HAS(members, n));
        REACHED(resumed_after_loss, answered != 0 && !EXTENDS(copy[n], answered));
        lead(n)
    }
    od
}

#define FOLLOWS(r, p) \
    (LEADS(p) && (saved_term[r] <= leading[p] || MUTANT(follow_older_term)) && \
     !(ballot != 0 && candidate == r))

/* What passes between a node p, mostly as a primary, and another node r. */
proctype pair(byte p, r)
{
end:
    do
    /* SYNC_COPY_QUERY. A member that has its incarnation reports no position, and takes over. */
    :: d_step {
        !HAS(intact, p) && promised < TERMS && !HAS(REPORTED(p), r) &&
        (!HAS(intact, r) || MUTANT(resume_beside_intact_member)) ->
        reported = REPORTED(p) | BIT(r);
        best = MAX((asker == p -> best : 0), POSITION(copy[r]));
        asker = p
    }
    /* The stream, or a full resync of a node that is not in the set. */
    :: d_step {
        FOLLOWS(r, p) && (copy[r] != copy[p] || saved_term[r] < leading[p]) &&
        (EXTENDS(copy[p], copy[r]) || !HAS(intact, r)) ->
        REQUIRE(no_erased_copy, !HAS(holders, r) || EXTENDS(copy[p], answered));
        copy[r] = copy[p];
        saved_term[r] = MAX(saved_term[r], leading[p]);
        leading[r] = 0
    }
    :: d_step {
        LEADS(p) && HAS(members, p) && !HAS(members | joining, r) &&
        (departed == OPEN || MUTANT(join_without_record)) ->
        joining = joining | BIT(r)
    }
    :: d_step {
        MAY_STORE(p) && !HAS(members, r) && copy[r] == copy[p] && saved_term[r] == leading[p] ->
        changes++;
        record_change();
        members = members | BIT(r);
        joining = joining & ~BIT(r);
        intact = intact | BIT(r)
    }
    :: d_step {
        MAY_STORE(p) && HAS(members, r) ->
        changes++;
        depart(p, BIT(r))
    }
    od
}

/* Node 0 serves in term 1, and all nodes are members. */
init
{
    byte a, b;
    atomic {
        read_parameters();
        members = ALL;
        intact = ALL;
        leading[0] = 1;
        for (a : 0 .. NODES - 1) {
            saved_term[a] = 1;
            run node(a);
            for (b : 0 .. NODES - 1) {
                if
                :: a != b -> run pair(a, b)
                :: else
                fi
            }
        }
    }
}

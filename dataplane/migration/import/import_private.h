/* What the files of import.h share. */
#pragma once
#include "import.h"
#include "import_mail.h"
#include "import_session.h"
#include "persistence_worker.h"

#define IMPORT_NO_MEMORY "The target is out of memory: the kernel refuses to provide more"

enum import_phase {
    PHASE_GREETED,    /* the client has sent only CAPA */
    PHASE_ASKED,      /* waits for IMPORT_ACCEPT or IMPORT_REFUSE */
    PHASE_RESERVING,  /* waits for the cleanup of an earlier import of the slots */
    PHASE_CLEARING,   /* deletes stale keys, then propagates ESTABLISH */
    PHASE_RECEIVING,  /* applies the stream, or waits for the final order if the link is broken */
    PHASE_CLOSING,    /* has the final order, and waits for the session's last command */
    PHASE_DISCARDING, /* deletes the keys of a failed import, then propagates FINISH */
    PHASE_FINISHING,  /* propagates FINISH */
};

struct import {
    struct mail step; /* runs the next step of a phase that polls */
    struct import *next;
    struct worker *worker;
    struct session *session; /* NULL: it has ended, or the phase is PHASE_GREETED */
    uint64_t id; /* of the session; 0: adopted, so the control thread does not know it */
    enum import_phase phase;
    char source[IMPORT_ID_SIZE], name[IMPORT_ID_SIZE];
    struct hash_slot_set slots;
    bool ours;
    bool no_evict; /* the source has sent CAPA noevict */
    bool step_posted;
    bool reserved;  /* is in the node's list of migrations */
    bool announced; /* replicas have received ESTABLISH */
    bool shielded;
    bool broken; /* IMPORT_BROKEN has been reported */
    bool succeeded;
    unsigned next_slot; /* the slots before it have no deletion pending */
    char failure[IMPORT_TEXT_SIZE];

    /* ---- import_apply.c ---- */
    const struct command *running; /* the last admitted command, until its result is checked */
    uint32_t oom_count;            /* reply_oom_count before that command */
    int64_t missing_database;      /* selected, but not configured on this node; 0: none */
    uint32_t messages;             /* reported, other than ACK */
    bool awaits_log;               /* a message waits until the log has reached log_seq */
    uint64_t log_seq, log_offset;
    uint64_t heard_us;
    uint64_t ack_sent_us, ack_reported_us; /* 0: the source has not sent its first ACK */
    int64_t stored_bytes;                  /* that the link's commands have added to the keyspace */
    int64_t used_before;                   /* ks_own_used_bytes() before the running command */
    size_t running_bytes;                  /* of the arguments of the last write */

    /* ---- import_batch.c ---- */
    struct import_batches *batches; /* NULL: the link has not been busy */
    int64_t streak; /* writes since the last idle loop iteration; negative: batches are resting */
    bool wrote;     /* in this loop iteration */

    /* ---- import_memory.c ---- */
    uint64_t starved_us;     /* since when eviction makes no room; 0: it does */
    int64_t unchecked_bytes; /* that may still arrive before the share of keys is checked */
    bool has_key_share;      /* at that check */
    uint64_t *evicted;       /* a bit for the hash of each evicted key; NULL: there is none */
};

static inline struct slot_moves *import_moves(const struct worker *w)
{
    return &w->node->persistence->moves;
}

static inline bool import_node_follows(const struct worker *w)
{
    return atomic_load_explicit(&w->node->follows, memory_order_relaxed);
}

/* ---- import.c ---- */

/* Returns the import of the session with this ID, or NULL. */
struct import *import_find(const struct worker *w, uint64_t id);
/* The caller sets further fields and calls import_event_post(). */
struct import_event *import_event_new(const struct import *job, enum import_event_kind kind);
void import_event_post(const struct import *job, struct import_event *event);
/* Closes the link and reports IMPORT_BROKEN with incomplete data. The first cause counts. */
__attribute__((format(printf, 2, 3))) void import_break(struct import *job, const char *format,
                                                        ...);
/* Sends CLUSTER SYNCSLOTS and the word to the source. */
void import_send(struct import *job, const char *word);

/* ---- import_apply.c ---- */

bool import_admit(struct call *c);
void import_executed(struct call *c);
/* Returns false, after import_break(), if the data is incomplete or the node cannot keep it. */
bool import_is_sound(struct import *job);
/* Breaks the import because of this command. */
void import_command_failed(struct import *job, const struct command *command, bool no_memory);
/* Sends acknowledgements, and applies repl-timeout. */
void import_link_cron(struct import *job);

/* ---- import_batch.c ---- */

/* Returns true if the write has joined a batch, or is postponed until there is room or the batches
 * have finished. Otherwise the caller executes it. */
bool import_batch_take(struct import *job, const struct call *c);
/* Returns true while a write that was taken has not been applied. */
bool import_batches_are_active(const struct import *job);
/* The same, and postpones the session's command if so. */
bool import_batches_await(struct import *job, struct session *s);
/* Once per loop iteration: starts and finishes batches. After the link has ended, it discards the
 * writes that have not started. Returns true if it must be called again immediately. */
bool import_batches_run(struct import *job);
void import_batches_free(struct import *job);

/* ---- import_memory.c ---- */

/* Applies maxmemory to a write of job->running_bytes. Returns false if the command is postponed or
 * skipped, or the import has failed. */
bool import_memory_admit(struct import *job, const struct call *c);

/* ---- import_marker.c ---- */

/* Propagate ESTABLISH and FINISH, unless the node is a replica. They return false if a write
 * barrier is in the way, and must then be called again in a later loop iteration. */
bool import_mark_start(struct import *job);
bool import_mark_end(struct import *job);

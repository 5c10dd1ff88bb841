/* What the files of the export share.
 *
 * From EXPORT_SNAPSHOT on, all data is produced on one fiber. Functions marked [fiber] may yield.
 * After a failure they return without further output, so callers only test `failed` in loops. */
#pragma once
#include "byte_chain.h"
#include "chain_table.h"
#include "claim.h"
#include "export.h"
#include "object.h"
#include "parse.h"
#include "request.h"
#include "slot_pause.h"
#include "stream.h"
#include "threshold.h"

#define EXPORT_INPUT_SIZE 1024
/* Output of the snapshot that may wait for TCP. */
#define EXPORT_WINDOW_BYTES ((size_t)256 << 10)
/* Values up to this size are sent without yielding, and without a claim of their own. */
#define EXPORT_SMALL_BYTES THRESHOLD(VIEWS, 8192, 64)
#define EXPORT_NO_DATABASE UINT32_MAX

enum export_link_state { LINK_CONNECTING, LINK_AUTHENTICATING, LINK_OPEN };

/* A key that the walk has passed, but of which the target has no current copy. */
struct pending_key {
    struct chain_node node; /* first */
    struct pending_key *next;
    struct key key;
    uint16_t database;
    bool stale; /* the target may have an earlier value */
    uint8_t name[];
};

struct pending_keys {
    struct chain_table table;
    struct pending_key *first, *last; /* those that are not stale come first */
    size_t bytes;
};

/* The reader of the replication log. */
struct export_changes {
    struct chain_reader reader;
    uint64_t restarts; /* of the log, when the reader was opened */
    uint16_t database; /* that the log has selected */
    bool counted;      /* in node->exports */
    struct resp_parser parser;
    uint8_t *copy; /* of a command that spans blocks of the log */
    size_t copy_len, copy_size;
    uint64_t sent_bytes;
};

#define DEFERRED_FILTER_BITS 16384

/* The commands that must follow the values that are being sent. */
struct export_deferred {
    bool active;
    struct outbuf commands;
    uint32_t database; /* that they have selected */
    /* Of arguments so large that slot-migration-buffer-limit does not apply to them. */
    uint64_t oversized_bytes;
    /* By the hash of the name: the keys of those values and commands. */
    uint64_t filter[DEFERRED_FILTER_BITS / 64];
};

struct export;

/* What differs between a migration, a resync and the ends of a feed. */
struct export_kind {
    /* It sends all keys. The walk then follows the keyspace's slots instead of hash slots, a
     * command may have keys in several of them, and FLUSHALL and FLUSHDB are forwarded. */
    bool whole;
    /* Sends the key without yielding, or returns false if it is too large for that. */
    bool (*key_send)(struct export *x, const struct entry *e, unsigned database);
    /* [fiber] With `compares`: returns true if the receiver has this claimed entry, or NULL. */
    bool (*key_matches)(struct export *x, const struct entry *e, unsigned database);
    /* [fiber] Set for a feed, which decides by itself what to forward. The second is called after
     * each command of the log and at its end; `pauses` is set now and then, and at the end. */
    void (*change)(struct export *x, const struct resp_command *r, const uint8_t *bytes);
    void (*between_changes)(struct export *x, bool pauses);
    /* The fast path of `change`: processes whole commands of the log, and returns their length. */
    size_t (*changes_fast)(struct export *x, struct slice log);
    /* Returns true if the walk should wait for the receiver. */
    bool (*is_ahead)(const struct export *x);
    /* Returns true if a large value or command should wait too. */
    bool (*is_far_ahead)(const struct export *x);
    /* Once per loop iteration. */
    void (*run)(struct export *x, uint32_t budget_us);
    /* Reports the first failure. */
    void (*fail)(struct export *x, const struct export_event *event);
    /* Frees x. stopped: no mail runs any more. */
    void (*end)(struct export *x, bool stopped);
};

struct export
{
    struct export *next; /* of the lcore */
    const struct export_kind *kind;
    struct worker *worker;
    struct export_job *job; /* NULL: not a migration */
    bool extended;          /* the receiver is slotwire, which holds every kind of value */
    bool lacks_modules;     /* Valkey may lack the types of module_keys.h */
    bool failed, ending;

    struct stream *stream; /* NULL: closed */
    enum export_link_state link;
    uint8_t input[EXPORT_INPUT_SIZE];
    size_t input_len;

    struct outbuf *out;    /* the queue of commands; only while !failed */
    struct outbuf control; /* commands of the control thread that wait for !in_command */
    bool in_command;       /* the fiber has yielded in the middle of a command */
    uint32_t database;     /* that the target has selected */
    uint64_t sent_keys;

    struct fiber *fiber; /* NULL: not started, or finished */
    bool busy;           /* the fiber can continue immediately */
    uint32_t rest_us;    /* how long the lcore may sleep; 0: the default polling interval */
    uint64_t until_tsc;  /* the end of the time slice */
    size_t until_len;    /* of out, which also ends it */
    /* Clients count as keeping the lcore busy until then. */
    uint64_t clients_until_us;
    struct mail granted;
    bool answered; /* the claim, visit or barrier that the fiber waits for is there */
    bool claims;   /* it has a claim, or waits for one */
    struct export_deferred deferred;

    /* The walk has passed all lower hash slots, and in this one the lower databases and hashes.
     * With kind->whole, slot is one of the keyspace, and determines the database. */
    uint32_t slot, walk_database;
    uint64_t walk_hash;
    /* The receiver may still have outdated keys in this slot, so no change to it is forwarded. */
    bool compares;
    struct pending_keys pending;
    struct export_changes changes;

    bool pause_ordered;
    uint64_t pause_ordered_us;
    bool overfull;        /* writes wait because of slot-migration-buffer-limit */
    bool contended;       /* writes wait because they keep invalidating sent keys */
    bool pausing;         /* writes wait until EXPORT_END */
    bool sealed;          /* and no earlier one is left */
    enum slot_pause gate; /* what the lcores have been told */
    bool paused;          /* EXPORT_PAUSED has been posted */
};

static inline bool export_has_slot(const struct export *x, unsigned slot)
{
    return x->job->slots[slot / 64] >> (slot % 64) & 1;
}

/* ---- export.c ---- */
/* Adds a zeroed export to the lcore. */
void export_init(struct export *x, const struct export_kind *kind, struct worker *w);
/* Runs produce(x) on the export's fiber from now on. */
void export_begin(struct export *x, void (*produce)(void *x));
/* Runs the fiber for about budget_us, or until it has queued max_bytes of commands. */
void export_slice(struct export *x, uint32_t budget_us, size_t max_bytes);
/* Fails the export if the replication log no longer has all of this node's changes. */
void export_source_check(struct export *x);
/* Frees what an export no longer needs once its fiber has finished. */
void export_data_free(struct export *x);
/* Reports the first failure and closes the connection. */
void export_fail(struct export *x, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same for a connection that has ended. */
void export_disconnected(struct export *x, const char *text);
/* [fiber] Ends the time slice. busy: the next one is due immediately. */
void export_yield(struct export *x, bool busy);
bool export_is_late(const struct export *x);
/* [fiber] Ends the time slice if it is used up. */
void export_pace(struct export *x);
/* [fiber] Waits until x->answered is set, also after a failure, and clears it. */
void export_await(struct export *x);
/* [fiber] Waits until every lcore has been between two commands. */
void export_visit(struct export *x);
/* [fiber] Gets a shared claim, and processes all earlier changes to its keys. Takes over claim,
 * which may be NULL for lack of memory. Returns false, with the claim freed, after a failure. */
bool export_claim(struct export *x, struct claim *claim);
void export_release(struct export *x, struct claim *claim);

/* ---- export_job.c ---- */
void export_report(struct export *x, enum export_event_kind kind);

/* ---- export_link.c ---- */
void export_link_open(struct export *x);
/* Reports what the target has sent. */
void export_link_read(struct export *x);
void export_link_close(struct export *x);

/* ---- export_out.c; nothing may be written after a failure ---- */
/* Fails the job if its queue has lost bytes for lack of memory. Returns false after any failure. */
bool export_out_check(struct export *x);
void export_select(struct export *x, unsigned database);
/* [fiber] Writes a part of a command, of any length. */
void export_write(struct export *x, struct slice bytes);
/* [fiber] Ends the command that export_write() has begun. */
void export_write_end(struct export *x);
/* [fiber] Writes a command with arguments of any length. */
void export_command(struct export *x, const struct slice *argv, size_t argc);
/* Writes arguments of a command that has begun. */
void export_words(struct export *x, const struct slice *words, size_t count);
#define EXPORT_COMMAND(x, ...) \
    export_command(x, (struct slice[]){__VA_ARGS__}, count_of(((struct slice[]){__VA_ARGS__})))
/* Returns the number's text, which is stored in text. */
struct slice export_number(char *text, int64_t number);
/* [fiber] Between the commands of a held value: processes changes, and waits for the target. */
void export_between_commands(struct export *x);
/* Queues a command of the control thread. */
void export_control(struct export *x, struct slice command);

/* ---- export_changes.c ---- */
/* [fiber] Switches the replication log on, and starts to read it. */
void export_changes_open(struct export *x);
void export_changes_close(struct export *x);
/* [fiber] Processes the log up to its current end. */
void export_changes_drain(struct export *x);
/* [fiber] The same up to an offset between two records. */
void export_changes_drain_to(struct export *x, uint64_t end);
/* [fiber] The same for all changes that are in a bundle of the log. */
void export_changes_sync(struct export *x);
/* Returns the command or subcommand of a logged request, or NULL if it is unknown. */
const struct command *export_command_find(const struct resp_command *r);
/* [fiber] For a write to the current slot: returns true if the receiver has all of its keys.
 * Otherwise it forwards a part of the command, or makes the changed keys pending. */
bool export_keys_are_sent(struct export *x, const struct command *command,
                          const struct resp_command *r);
/* Returns the bytes of the log that wait, without those of the command that is being read. */
uint64_t export_changes_lag(const struct export *x);

/* ---- export_defer.c ---- */
struct command;
struct held_value;
/* Starts to hold back the logged commands that depend on the listed values. */
void export_defer_begin(struct export *x, const struct held_value *values);
/* [fiber] Keeps a command that is due, or returns false if it can be forwarded immediately. */
bool export_defer(struct export *x, const struct command *command, const struct slice *argv,
                  uint32_t argc);
/* Queues the commands, once the values have been sent. */
void export_defer_end(struct export *x);

/* ---- export_pending.c ---- */
bool pending_has(const struct pending_keys *p, const struct key *key);
/* Returns false when out of memory. */
bool pending_add(struct pending_keys *p, const struct key *key, uint16_t database, bool stale);
void pending_drop_first(struct pending_keys *p);

/* ---- export_keys.c ---- */
/* Returns the entry of a claimed key even if it has expired, or NULL. */
const struct entry *export_claimed_entry(struct ks *ks, struct claim *claim, const struct key *key);
/* [fiber] Sends all keys. */
void export_keys(struct export *x);
/* [fiber] Its two steps for the hash slot x->slot: all keys, and those that have become stale. */
void export_slot_walk(struct export *x);
void export_stale_send(struct export *x);

/* ---- export_value.c; to send, the caller has selected the database ---- */
/* Sends the key without yielding, or returns false if it is too large for that. */
bool export_small_value(struct export *x, const struct entry *e);

/* A key with the value that it had at one instant. Writers may change the key afterwards. */
struct held_value {
    struct held_value *next;
    uint16_t database;
    bool stale;      /* the target may have an earlier value */
    bool exists;     /* otherwise the remaining fields, except for the name, are unused */
    bool restorable; /* an aggregate that is sent as one RESTORE */
    int64_t expiry_ms;
    struct slice name, text; /* text: a short string */
    struct bigstr *big;
    struct frozen *view;
    uint8_t bytes[]; /* of name and text */
};
/* Holds the value of a claimed key. e is its entry, or NULL. Returns NULL after a failure. */
struct held_value *export_value_hold(struct export *x, const struct pending_key *k,
                                     const struct entry *e);
/* [fiber] */
void export_value(struct export *x, const struct held_value *v);
void export_value_free(struct export *x, struct held_value *v);
/* Fails because the target lacks features that the key's value uses. */
void export_fail_unsupported(struct export *x, enum obj_type type, struct slice name,
                             const char *features);
/* Fails the export and returns true if the receiver lacks the type of this key. */
bool export_refuses_type(struct export *x, enum obj_type type, struct slice name);

/* ---- export_pause.c ---- */
/* Pauses or resumes the admission of writes, as overfull, contended and pausing require. */
void export_gate_update(struct export *x);
/* [fiber] Stops all writes to the slots, and queues the last changes. */
void export_pause(struct export *x);
void export_resume(struct export *x);

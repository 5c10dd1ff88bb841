/* RDB into a keyspace, piece by piece as the bytes arrive.
 *
 * It fills a keyspace that no lcore knows yet, so it disturbs none of them; a
 * complete one takes the place of the node's with ks_replace_all(). Until then the old data is
 * untouched, whatever the bytes hold. Without a keyspace it only finds out whether they could be
 * loaded.
 *
 * With `spans`, a step only finds the runs of ordinary key records, and other loaders decode them
 * concurrently into the same keyspace.
 *
 * Owner: one thread at a time, that of the handle; load_thread.h has threads for this. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "copy_position.h"
#include "chain_table.h"
#include "function_header.h"
#include "keyspace.h"
#include "object.h"
#include "rdb_file.h"
#include "rdb_value.h"
#include "saved_scripts.h"
#include "slot_moves.h"

#define RDB_LOAD_ERROR_SIZE 320
#define RDB_LOAD_BURST 32
#define RDB_OWN_WRITER "7.0.15" /* redis-ver in the files of every slotwire version */
#define RDB_ID_SIZE 41
/* In a resync by slot (ADR 31), the texts of these auxiliary fields form a stream of commands. They
 * apply to the keys before them. A field may end inside a command, but no key follows it then. The
 * first one precedes all keys. */
#define RDB_COMMANDS_AUX "slotwire-commands"
/* Marks a standby's partial copy, which has only some keys of its slots. */
#define RDB_PARTIAL_AUX "slotwire-partial"

struct rdb_load_options {
    struct ks *ks; /* now_ms set; NULL: the file is only looked at */
    struct type_limits limits;
    unsigned databases; /* that there are; 0: those of ks, or one */
    bool keep_expired;  /* a replica: its primary says when they go */
    bool followed;      /* by the primary's stream: what is missing of a slot that moves comes */
    bool lfu;           /* by maxmemory-policy: which of a key's two ages counts */
    /* Executes the text of a field RDB_COMMANDS_AUX. Returns NULL, or the cause of a failure.
     * NULL: such a file is refused. */
    const char *(*commands)(void *arg, struct slice text);
    /* Without ks: takes over each value, and returns RDB_DONE to continue. May be NULL. */
    enum rdb_result (*key)(void *arg, const struct rdb_file *file, struct rdb_value *value);
    void *arg;
};

/* A function, by what its library says of it. */
struct function_info {
    struct function_info *next;
    uint32_t flags; /* enum script_flags */
    char name[];
};

/* A library of functions as it came, in a list; lcores that have it compiled use it, too. */
struct function_library {
    struct function_library *next;
    /* Set by function_set.h. number counts the additions to that set, from 1. */
    struct function_library *previous;
    struct chain_node by_name;
    uint64_t number;
    _Atomic(bool) removed; /* relaxed: functions_removals() orders it by the node's lock */
    _Atomic(uint32_t) users;
    _Atomic(bool) told; /* the log, that it does not compile */
    /* Those of its functions that can be called; set once, when its code has run first, on any
     * thread (functions.h). looked: somebody has tried. */
    _Atomic(struct function_info *) functions;
    _Atomic(bool) looked;
    struct function_header header;
    size_t len;
    uint8_t code[]; /* followed by the header's scratch buffer */
};
/* One user: the caller. NULL: out of memory. */
struct function_library *function_library_new(struct slice code);
void function_library_release(struct function_library *library);
void function_info_free(struct function_info *first);
/* Releases all of a list. */
void function_libraries_free(struct function_library *first);

/* What a file says of itself. */
struct rdb_load_info {
    char repl_id[RDB_ID_SIZE]; /* empty: none */
    int64_t repl_offset;       /* -1: none that one could go on from */
    int64_t repl_database;     /* that its primary's stream is in; -1: none */
    struct copy_position copy;
    struct copy_history history;
    char writer[32];        /* the server's version; empty: unknown */
    bool is_aof_base;       /* marked as such, which only Redis and Valkey do */
    bool is_partial;        /* it has RDB_PARTIAL_AUX */
    int64_t written_s;      /* Unix time; 0: unknown */
    int64_t used_mem;       /* of the server at that time; 0: unknown */
    uint64_t keys, expired; /* stored or found good; left out */
    uint64_t empty;         /* aggregates without elements, which old versions wrote; left out */
    struct function_library *functions; /* in their order */
    struct saved_script *scripts;
    struct slot_move *moves; /* with options.followed: the primary's atomic slot migrations */
    char *site;              /* the lines of site_slots_save(); NULL: none */
};

/* Returns false if another server has written the file. A plain snapshot of Redis 7.0.15 cannot be
 * told from slotwire's, but the base of its AOF can. */
bool rdb_load_is_own(const struct rdb_load_info *info);

/* Whole key records in the input of a step. */
struct rdb_span {
    struct slice bytes;
    uint64_t offset, database; /* of the first byte */
    unsigned version;
    bool positioned; /* the file has a replication offset or the positions of a standby */
};

#define RDB_SPANS_MAX 1024
/* A step waits for the rest of a record that is shorter than this. */
#define RDB_SPAN_RECORD_MAX ((size_t)128 << 10)

struct rdb_spans {
    unsigned count;
    struct rdb_span list[RDB_SPANS_MAX];
};

enum rdb_load_result { RDB_LOAD_MORE, RDB_LOAD_DONE, RDB_LOAD_FAILED };

struct rdb_load {
    struct rdb_load_options options;
    struct rdb_load_info info; /* complete after RDB_LOAD_DONE */
    char error[RDB_LOAD_ERROR_SIZE];
    bool no_memory;          /* the cause of RDB_LOAD_FAILED */
    uint64_t error_offset;   /* where it was found */
    struct rdb_spans *spans; /* the caller's; steps append to it. NULL: they decode all keys */
    /* For rdb_load.c. */
    struct rdb_file file;
    struct rdb_reader reader;
    struct rdb_decoder decoder;
    bool decoding;
    bool has_keys, has_commands; /* so far */
    struct function_library **functions_end;
    struct entry *burst[RDB_LOAD_BURST]; /* made, and not yet stored */
    unsigned burst_len;
    uint64_t burst_database;
    uint64_t offset;      /* of what the step at hand was given */
    char unreadable[192]; /* the text of file.error for an unreadable type */
};

void rdb_load_init(struct rdb_load *l, const struct rdb_load_options *options);
/* Takes from *in what it can use and leaves less than RDB_ATOM_MAX bytes (with spans,
 * RDB_SPAN_RECORD_MAX), which the caller prepends to the next input; after RDB_LOAD_DONE, the
 * bytes that follow the file. last: nothing more comes. After RDB_LOAD_FAILED error has the form
 * "at byte 812: checksum mismatch: ...". */
enum rdb_load_result rdb_load_step(struct rdb_load *l, struct slice *in, bool last);
/* Loads spans that another loader has found. l is used for nothing else, and has its own handle of
 * the same keyspace. Returns false, with l->error, if they are invalid or memory is exhausted. */
bool rdb_load_spans(struct rdb_load *l, const struct rdb_spans *spans);
/* Frees all but the keyspace; the lists in info too, unless the caller took them. */
void rdb_load_fini(struct rdb_load *l);

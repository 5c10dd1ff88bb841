/* What the files of follower.h share. */
#pragma once
#include "command_prefetch.h"
#include "follower.h"
#include "parse.h"
#include "repl_log.h"
#include "session.h"

#define FOLLOWER_RECEIVE_BYTES (64 * 1024) /* per loop iteration */

struct follower_batches;
struct follower_load;

enum follower_phase {
    FOLLOWER_LOADS,
    FOLLOWER_APPLIES,
    FOLLOWER_ENDS, /* when the command that runs has ended */
};

struct follower {
    struct worker *worker;
    struct primary_link *link;
    struct stream *tcp;      /* NULL: it has ended */
    follower_read_fn read;   /* NULL: the input comes from follower_peek() */
    struct stream sink;      /* of the session: nobody reads its replies */
    struct session *session; /* NULL: it was not made yet, or has ended */
    enum follower_phase phase;
    uint8_t *early; /* bytes that control had not used, before those of tcp */
    size_t early_len, early_used;
    bool eof;
    bool end_asked;
    bool gone_due; /* link->gone is posted when the running batch has finished */
    uint64_t heard_us, told_us;
    bool takes_idle;                 /* it has asked the primary for LINK_IDLE_BYTE */
    uint64_t acked_as, acked_offset; /* the last acknowledgement for synchronous replication */
    uint64_t ack_sent, ack_wanted;   /* offsets; the first is less until the AOF is synced */
    uint64_t refused_us;             /* when the log was told last of a command that failed */

    struct follower_load *load;       /* NULL: no payload is being loaded */
    struct follower_batches *batches; /* follower_batch.h; NULL: there has been no backlog */

    /* What has come and is not in the replication log yet, or with the loader. */
    uint64_t offset; /* of the stream: where bytes begin, or the batch that precedes them */
    uint8_t *bytes;
    size_t len, size;
    size_t dropped;                /* logged bytes between the allocation's start and bytes */
    size_t applied;                /* of them: whole transactions and commands that are done */
    uint16_t applied_database;     /* that the stream is in behind them */
    size_t next;                   /* where the next command begins */
    size_t running_end;            /* of the one that runs in pieces; 0: none does */
    const struct command *running; /* that one; NULL: FUNCTION */
    uint32_t oom_count;            /* reply_oom_count before the last command began */
    struct resp_parser parser;
    bool whole;     /* a command that is complete waits in bytes: no more are taken */
    bool has_times; /* what is not applied yet has expiry times that count from now */
    bool foreign;   /* the stream is in a database that is not here: */
    uint16_t foreign_database;
    /* FUNCTION, which waits for a write barrier; argv NULL: none does. */
    struct kept_args function;
    uint32_t function_argc;
    struct qsbr_grace *hiding; /* for the readers of slots that a standby has hidden; NULL: none */
};

/* Something has come. */
void follower_heard(struct follower *f);
/* What helps when a link has ended. */
enum follower_end {
    FOLLOWER_GOES_ON, /* another link, from here */
    FOLLOWER_LOST,    /* all data, in another payload */
    FOLLOWER_STUCK,   /* an operator: it would end so again */
    FOLLOWER_SPOILT,  /* an operator, and then all data */
};
/* Ends the link. The first reason counts, unless a batch that was running then spoils the data. */
__attribute__((format(printf, 3, 4))) void follower_fail(struct follower *f, enum follower_end end,
                                                         const char *format, ...);
/* What has come and was not taken yet; empty: nothing. */
struct slice follower_peek(const struct follower *f);
void follower_consume(struct follower *f, size_t len);
/* Call it before a command changes data, so that replies which reveal the change wait for the AOF.
 * hint: NULL if any key may change. */
void follower_will_change(struct follower *f, const struct command_hint *hint);
/* Tells the primary how far we are. */
void follower_acknowledge(struct follower *f);

/* ---- follower_session.c ---- */
/* The payload is there, or none is needed: the stream follows. */
void follower_apply_begin(struct follower *f);

/* ---- follower_apply.c ---- */
/* True: there is more to do at once. */
bool follower_apply(struct follower *f);
/* What is done is in the log: also the command that ran in pieces, if it has ended. */
void follower_settle(struct follower *f);
/* False: out of memory. */
bool follower_bytes_add(struct follower *f, struct slice piece);
/* Appends applied bytes to the replication log, and advances the offset. The stream is in that
 * database after them. */
void follower_log(struct follower *f, struct slice applied, uint16_t database);
/* Appends about FOLLOWER_RECEIVE_BYTES of input at most. Returns true if there may be more. */
bool follower_receive(struct follower *f);
/* Handles a command that has failed, and returns false if the link ends for that. among_others:
 * commands after it in the stream may have been applied. */
bool follower_tolerates(struct follower *f, const struct command *command, bool no_memory,
                        bool among_others);
/* Counts a write to a slot that our primary does not own. Any lcore. */
void follower_count_foreign(struct worker *w, const struct command *command, const struct key *key);

/* ---- follower_inspect.c ---- */
/* The offset of each command_hint here is the end of the command in the stream. */
enum inspected {
    INSPECTED_RUN,
    INSPECTED_DONE, /* there is nothing to be run */
    INSPECTED_WAIT, /* it runs in a write barrier, or must be inspected again */
    INSPECTED_STOP, /* the link ends */
};

/* Also one with subcommands that do, as XGROUP: a hint does not tell which it is. */
bool follower_writes(const struct command *command);
enum inspected follower_inspect(struct follower *f, const struct command_hint *c);
/* The stream is in that one. */
void follower_select(struct follower *f, uint16_t database);

/* ---- follower_moves.c ---- */
/* Handles CLUSTER SYNCSLOTS. */
enum inspected follower_moves_inspect(struct follower *f, const struct command_hint *c);

/* ---- follower_scrub.c ---- */
/* Handles PING with an argument, which may be the mark of a scrub. */
enum inspected follower_scrub_inspect(struct follower *f, const struct command_hint *c);

/* ---- follower_ttl.c ---- */
/* Returns true if the command may set a relative TTL. Scripts do not count. */
bool follower_ttl_is_relative(const struct slice *argv, uint32_t argc);
/* Before it is executed. */
void follower_ttl_look(struct follower *f, const struct command_hint *c);
/* With has_times, when all up to end is done and nothing of it in the log. The stream is in
 * database `after` then, which may be none that is here. */
void follower_ttl_note(struct follower *f, size_t end, uint16_t after);

/* ---- follower_load.c ---- */
void follower_load_begin(struct follower *f);
/* True: there is more to do at once. */
bool follower_load(struct follower *f);
/* Nothing of it is under way any more; false: soon. */
bool follower_load_end(struct follower *f);
/* No lcore runs any more. */
void follower_load_free(struct follower *f);
/* When follower_load() is to be called again; UINT64_MAX: when something has come. */
uint64_t follower_load_next_us(const struct follower *f);

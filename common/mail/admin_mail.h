/* What a client asks of the control thread (CONFIG SET and REWRITE, SHUTDOWN …), as mail: made on
 * the client's lcore, served by the control thread, posted back to the lcore with the answer.
 *
 * One per parked session, so their number is bounded by the clients. Whoever holds the mail owns
 * the request; the client may be gone when the answer arrives. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "mailbox.h"
#include "slice.h"

enum admin_kind {
    ADMIN_CONFIG_SET, /* words: name, value, name, value … */
    ADMIN_CONFIG_REWRITE,
    ADMIN_CONFIG_RESETSTAT,
    ADMIN_SHUTDOWN, /* words: "abort"; or "save" or "nosave" or neither, "force", "now" */
    ADMIN_MEMORY_PURGE,
    ADMIN_MALLOC_STATS, /* text: the allocator's report */
    ADMIN_CLUSTER,      /* words: CLUSTER without that word; text or shared: the reply as RESP */
    /* words: address and port, or "no" and "one"; text: as above */
    ADMIN_REPLICAOF,
    ADMIN_REPLICA_SPOILT, /* as replication_shell.h has it */
    ADMIN_LOAD_FILE,      /* DEBUG LOADAOF */
    ADMIN_FAILOVER,       /* words: FAILOVER without that word */
    ADMIN_PEER_PING,      /* words: address, port; text: how long its answer took */
    /* capture_serve.h; words of START: name, value, name, value … */
    ADMIN_CAPTURE_START,
    ADMIN_CAPTURE_STOP,
    ADMIN_CAPTURE_STATUS,
    ADMIN_USER_SET,     /* words: name, rules … */
    ADMIN_USERS_DELETE, /* words: names; text: how many there were, as RESP */
    ADMIN_USERS_LOAD,   /* from aclfile */
    ADMIN_USERS_SAVE,
    ADMIN_SECRET_STORE, /* CLUSTER SETSECRET; words: the secret */
};

#define ADMIN_ERROR_SIZE 512

/* A reply in RESP that several requests share. Its bytes never change. refs is decremented with
 * acquire and release, so that all reads precede the free. */
struct admin_text {
    _Atomic(size_t) refs;
    char *data; /* malloc */
    size_t len;
    /* While it is set, an lcore may answer the same request with this text. The control thread
     * clears it before any change of the state. Relaxed: a client can learn of that change only
     * through a later release, such as a mail or a published view. */
    _Atomic(bool) current;
};

/* Takes data over. The result has one reference. */
struct admin_text *admin_text_new(char *data, size_t len);
/* Adds a reference to a text of which the caller has one. Returns text. Any thread. */
struct admin_text *admin_text_get(struct admin_text *text);
/* Drops a reference to a struct admin_text, which may be NULL. Any thread. */
void admin_text_put(void *text);

struct command;

struct admin_request {
    struct mail mail;
    enum admin_kind kind;
    uint32_t word_count;
    const struct slice *words;  /* copies, in the request's own memory */
    struct admin_request *next; /* the server's, while it keeps the request */
    struct admin_request *also; /* served right behind it, before anything else; see below */
    struct mailbox *reply_to;
    void (*reply)(struct mail *mail, void *receiver); /* runs on the lcore, frees the request */
    uint64_t session_id;
    /* The asker's: asked before its turn, by whom, the next one, and whether its answer came. */
    const struct slice *ahead_for;
    struct admin_request *ahead_next;
    bool answered;
    /* The asker's: what it counts when the answer comes; NULL: it has counted. */
    const struct command *command;
    uint64_t cycles;
    uint64_t server_id;           /* the server's, while it keeps the request */
    bool local;                   /* the client came through the unix socket */
    bool resp3;                   /* the client speaks RESP3 */
    bool in_exec;                 /* EXEC waits: answer before what waits for its end */
    uint8_t family;               /* enum cluster_family, of its address */
    char error[ADMIN_ERROR_SIZE]; /* out: the error reply ("ERR …"), empty when done */
    char *text;                   /* out: malloc, the reply instead of OK; freed with the request */
    size_t text_len;
    struct admin_text *shared; /* out: instead of text; one reference */
};

enum admin_outcome {
    ADMIN_DONE,  /* error or text are set: answer now */
    ADMIN_LATER, /* the server keeps the request and answers with admin_request_answer() */
    ADMIN_NEVER, /* no answer: the node is ending */
};

/* What the control thread's mailbox is run with: the first member of its state. */
struct admin_server {
    enum admin_outcome (*serve)(struct admin_server *server, struct admin_request *request);
};

/* Requests that hang on another by also are served with it, in their order, with nothing between;
 * each is answered by itself. */

/* Copies the words. NULL: out of memory. reply_to, reply and session_id are the caller's to set. */
struct admin_request *admin_request_new(enum admin_kind kind, const struct slice *words,
                                        uint32_t word_count);
void admin_request_free(struct admin_request *request);
/* Control thread: posts it back to its lcore. */
void admin_request_answer(struct admin_request *request);
/* Posts it to the control thread. */
void admin_request_post(struct mailbox *control, struct admin_request *request);

/* The mail between the control thread and the lcore that receives an atomic slot migration
 * (dataplane/migration/import/import.h). The lcore reports what the source sends, in stream order,
 * and obeys orders. The control thread runs the protocol.
 *
 * IMPORT_ESTABLISH is answered with IMPORT_ACCEPT or IMPORT_REFUSE. An accepted import gets exactly
 * one IMPORT_SUCCEED or IMPORT_FAIL, at any time, and its last event is IMPORT_ENDED. Other orders
 * are ignored once the connection is gone.
 *
 * Each mail is one allocation, which its receiver frees with free(). An import reports at most one
 * ACK per second, and a bounded number of other messages. */
#pragma once
#include <stdint.h>
#include "keyhash.h"
#include "mailbox.h"

#define IMPORT_ID_SIZE 41 /* 40 characters and a NUL */
#define IMPORT_TEXT_SIZE 256

/* The address of an import, for orders. */
struct import_link {
    struct mailbox *lcore;
    uint64_t id; /* the connection's client ID, which is unique on the node */
    void (*run)(struct mail *mail, void *worker);
};

enum import_event_kind {
    IMPORT_ESTABLISH, /* the source asks for an import; the syntax has been checked */
    IMPORT_READY,     /* after IMPORT_ACCEPT: the slots are empty and hidden, and +OK is sent */
    IMPORT_MESSAGE,   /* another CLUSTER SYNCSLOTS; all earlier commands have been applied */
    IMPORT_BROKEN,    /* the connection is closed; the keys stay hidden until the final order */
    IMPORT_ENDED,     /* the final order is complete; after IMPORT_FAIL the keys are deleted */
};

struct import_event {
    struct mail mail; /* first */
    enum import_event_kind kind;
    struct import_link link;
    /* IMPORT_MESSAGE: the word after SYNCSLOTS, in upper case. IMPORT_BROKEN: the cause. */
    char text[IMPORT_TEXT_SIZE];
    /* IMPORT_MESSAGE: an offset of this node's replication log at or after the end of the applied
     * commands, or 0 if the log is off. Not set for ACK. */
    uint64_t log_offset;
    bool data_intact; /* IMPORT_BROKEN: only the connection was lost */
    /* IMPORT_ESTABLISH: */
    char source[IMPORT_ID_SIZE], name[IMPORT_ID_SIZE];
    bool ours;                  /* the source has sent CAPA slotwire */
    uint64_t slots[SLOTS / 64]; /* bit (slot % 64) of word (slot / 64) */
};

enum import_order_kind {
    IMPORT_ACCEPT,
    IMPORT_REFUSE,  /* text: the error reply, "ERR ..." */
    IMPORT_SEND,    /* text: the word to send after CLUSTER SYNCSLOTS */
    IMPORT_SUCCEED, /* post it before publishing the view in which this node owns the slots */
    IMPORT_FAIL,    /* text: the cause, for replicas */
};

struct import_order {
    struct mail mail; /* first */
    enum import_order_kind kind;
    uint64_t id;
    char text[IMPORT_TEXT_SIZE];
};

/* Control thread. text may be NULL, and is truncated if it is too long. Cannot fail. */
void import_order_post(const struct import_link *link, enum import_order_kind kind,
                       const char *text);

/* Takes a payload from a pipe into a file without a name, on a thread of its own, so that the
 * primary is done with it soon and it can be looked at before the old data set goes.
 *
 * The file stands in the working directory (dir). */
#pragma once
#include <stdbool.h>
#include "mailbox.h"

struct payload_store {
    int file; /* from ended() on: at its beginning; -1: it failed, error says why (errno) */
    int error;
    /* For payload_store.c. */
    struct mail mail;
    struct mailbox *mailbox;
    int from;
    void (*ended)(void *arg, struct payload_store *s);
    void *arg;
};

/* Until from ends. ended() runs on the thread of the mailbox; free() ends the store, the file is
 * the caller's. NULL: no thread is to be had. */
struct payload_store *payload_store_new(int from, struct mailbox *mailbox,
                                        void (*ended)(void *arg, struct payload_store *s),
                                        void *arg);

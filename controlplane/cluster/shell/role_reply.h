/* Delays the reply to a CLUSTER command that changes the node's role or primary until replication
 * has followed. ROLE, INFO and HELLO report the state of replication, so they agree with the
 * command as soon as its client has the reply. If the command deletes all keys, the reply also
 * waits until they are gone from the files.
 *
 * Only the last such command waits, because the role of an earlier one is obsolete. Owner: the
 * control thread. */
#pragma once
#include <stdint.h>
#include "admin_mail.h"
#include "bus_wire.h"

struct cluster_shell;

struct role_reply {
    char before[BUS_NAME_SIZE + 1]; /* the role before the current command */
    bool has_flushed;               /* the current command has ordered the deletion of all keys */
    uint64_t request_id;            /* of the last command that changed the role */
    struct admin_request *held;     /* that command, once it has its reply; NULL: none */
    bool deletes_keys;              /* has_flushed of that command */
};

/* Call these before and after the step that executes a command. */
void role_reply_begin(struct cluster_shell *s);
void role_reply_end(struct cluster_shell *s, uint64_t request_id);
/* Sends the reply of a request, now or in a later role_reply_round(). */
void role_reply_send(struct cluster_shell *s, struct admin_request *request);
/* Sends the held reply if it is due. Not from within a step. */
void role_reply_round(struct cluster_shell *s);
/* Frees the held request without a reply. */
void role_reply_stop(struct cluster_shell *s);

/* Encoded replies that an lcore keeps, because client libraries request them on every connection:
 * the cluster's topology and the command table. Large ones are queued by reference.
 *
 * Owner: the lcore. Bounds: 8 texts of the control thread, which the lcores share, and one text for
 * each kept_table and protocol. Without memory, nothing is kept. */
#pragma once
#include "admin_mail.h"
#include "command.h"

/* Writes a complete reply. The caller keeps its reference to text. */
void reply_shared(struct reply *r, struct admin_text *text);

/* Keeps the answer to a CLUSTER subcommand, if the control thread has marked it as current. */
void kept_cluster_store(struct worker *w, const struct admin_request *answered);
/* Replies to a CLUSTER subcommand without arguments. Returns false if no current text is kept. */
bool kept_cluster_reply(struct call *c, struct slice subcommand);

enum kept_table { KEPT_COMMAND_INFO, KEPT_COMMAND_DOCS, KEPT_TABLES };
/* Replies with the output of write(), which may depend only on the protocol and the
 * configuration. */
void kept_table_reply(struct call *c, enum kept_table table, void (*write)(struct reply *r));

void kept_replies_free(struct worker *w);

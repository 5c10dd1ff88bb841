/* The node's role as its lcores have it: a primary, whose clients write, or a replica, whose data
 * is changed by its primary alone. It changes in a write barrier, so that the log's end at that
 * moment belongs to both histories (docs/internals/cluster-rules.md, 1). */
#pragma once
#include "primary_link.h"
#include "worker.h"

/* Any thread; on w, soon. logs: changes by this node's clients go to the replication log from then
 * on. news_run: what the mail to the control thread (struct role_news) runs. */
void role_order(struct worker *w, bool follows, bool logs,
                void (*news_run)(struct mail *mail, void *control));
/* Before the lcores run: nobody writes from the first moment on. */
void role_begin_as_replica(struct node *node, struct keyspace *keyspace);

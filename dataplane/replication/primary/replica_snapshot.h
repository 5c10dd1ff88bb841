/* What the control thread orders of an lcore for its replicas: a snapshot, and the end of the log.
 * What becomes of the snapshot goes back as mail (struct snapshot_news of
 * common/mail/replica_mail.h), with readers that were opened in the cut's own moment, so that
 * nothing behind it can be missed.
 */
#pragma once
#include "mailbox.h"
#include "worker.h"

/* Any thread; on w, soon. news_run: what the mail to the control thread runs. */
void replica_snapshot_order(struct worker *w, const char *replid, bool file, bool for_valkey,
                            void (*news_run)(struct mail *mail, void *control));
/* The same: changes are not recorded any more. */
void replica_log_off_order(struct worker *w);
/* The same: a primary records its changes from now on. */
void replica_log_on_order(struct worker *w);

#include "host_mail.h"
#include "host.h"
#include "lcore.h"

/* Both exchanges are acquire and release. If the poster finds the flag set, this one comes later,
 * so host_follow() sees its change. If it finds the flag clear, the mailbox has released the mail.
 */
static void follow(struct mail *mail, void *worker)
{
    struct lcore *l = container_from(mail, struct lcore, host_changed);
    (void)atomic_exchange_explicit(&l->host_change_posted, false, memory_order_acq_rel);
    if (host_follow(l->net))
        tcp_addresses_changed(l->tcp);
}

void host_mail_post(struct lcore *l)
{
    if (atomic_exchange_explicit(&l->host_change_posted, true, memory_order_acq_rel))
        return;
    l->host_changed.run = follow;
    mail_post(&l->worker.mailbox, &l->host_changed);
}

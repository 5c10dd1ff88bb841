#include "autoconf_mail.h"
#include <stdlib.h>
#include "check.h"
#include "config_lease.h"

struct settings_mail {
    struct mail mail;
    struct autoconf_settings settings;
};

static void post(struct mailbox *to, void (*run)(struct mail *mail, void *receiver),
                 struct node *node, const struct autoconf_packet *packet)
{
    struct autoconf_mail *m = malloc(sizeof(*m));
    if (m == NULL)
        return; /* the protocols recover from a lost packet */
    m->mail.run = run;
    m->node = node;
    m->packet = *packet;
    mail_post(to, &m->mail);
}

static void deliver(void *arg, const struct autoconf_packet *packet)
{
    const struct lcore *l = arg;
    post(l->config.node->control, l->autoconf_received, l->config.node, packet);
}

bool autoconf_mail_begin(struct lcore *l, void (*received)(struct mail *mail, void *control))
{
    struct autoconf *a = autoconf_new(l->net);
    if (a == NULL)
        return false;
    a->dhcp = config_uses_dhcp(config_get());
    a->router_adverts = config_get()->ip6_accept_ra;
    a->deliver = deliver;
    a->arg = l;
    l->autoconf_received = received;
    return true;
}

static void send_run(struct mail *mail, void *worker)
{
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    struct autoconf_mail *m = container_from(mail, struct autoconf_mail, mail);
    autoconf_send(l->net, &m->packet);
    free(m);
}

void autoconf_mail_send(struct lcore *l, const struct autoconf_packet *packet)
{
    post(&l->worker.mailbox, send_run, l->config.node, packet);
}

static void apply_run(struct mail *mail, void *worker)
{
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    struct settings_mail *m = container_from(mail, struct settings_mail, mail);
    if (autoconf_apply(l->net, &m->settings)) {
        tcp_addresses_changed(l->tcp);
        if (l->config.id == 0 && ip_addr_is4(&m->settings.ip4))
            netif_announce(l->net);
    }
    free(m);
}

bool autoconf_mail_apply(struct lcore *l, const struct autoconf_settings *settings)
{
    struct settings_mail *m = malloc(sizeof(*m));
    if (m == NULL)
        return false;
    m->mail.run = apply_run;
    m->settings = *settings;
    mail_post(&l->worker.mailbox, &m->mail);
    return true;
}

#include "addresses.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "autoconf.h"
#include "check.h"
#include "conflict.h"
#include "log.h"
#include "reserve.h"

static_assert(FLOATING_MAX == FLOATING_IP_MAX, "the configuration's bound is the network's");

/* Parses a floating-ip value that the configuration has validated. Returns the number of
 * addresses. */
static uint32_t list_read(const char *text, struct ip_addr list[FLOATING_MAX])
{
    char word[IP_ADDR_TEXT_SIZE];
    uint32_t count = 0;
    while (*text != '\0') {
        size_t len = strcspn(text, " ");
        CHECK(count < FLOATING_MAX && len < sizeof(word));
        memcpy(word, text, len);
        word[len] = '\0';
        CHECK(ip_addr_parse(word, &list[count++], NULL));
        text += text[len] == ' ' ? len + 1 : len;
    }
    return count;
}

static void claimed(void *arg, const struct ip_addr *a, const uint8_t mac[6])
{
    struct lcore *l = arg;
    struct address_conflict *claim = l->config.address_claimed ? malloc(sizeof(*claim)) : NULL;
    if (claim == NULL)
        return; /* out of memory: the next conflicting packet reports it again */
    claim->mail.run = l->config.address_claimed;
    claim->node = l->config.node;
    claim->addr = *a;
    claim->probing = !floating_holds(l->net, a);
    memcpy(claim->mac, mac, sizeof(claim->mac));
    mail_post(l->config.node->control, &claim->mail);
}

static void conflict_log(const struct netif *n, const struct conflict *c, bool ended)
{
    char address[IP_ADDR_TEXT_SIZE], mac[18];
    ip_addr_format(&c->addr, address);
    snprintf(mac, sizeof(mac), "%02x:%02x:%02x:%02x:%02x:%02x", c->mac[0], c->mac[1], c->mac[2],
             c->mac[3], c->mac[4], c->mac[5]);
    bool twin = memcmp(c->mac, n->config.mac, sizeof(c->mac)) == 0;
    if (ended)
        log_notice("Duplicate address %s: the conflict with %s has ended", address, mac);
    else
        log_warning("Duplicate address %s: the host with MAC address %s%s also uses it, so clients "
                    "may reach either host. Remove the address from one of them",
                    address, mac, twin ? " (the same as this node's)" : "");
}

void addresses_begin(struct lcore *l)
{
    struct ip_addr list[FLOATING_MAX];
    l->net->floating_claimed = claimed;
    l->net->conflicts->report = conflict_log;
    uint32_t count = list_read(addresses_used(config_get(), false), list);
    floating_probe(l->net, list, count, l->config.id == 0);
}

static void follow(struct mail *mail, void *worker, bool is_primary)
{
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    const struct config *config = config_get();
    struct ip_addr list[FLOATING_MAX];
    uint32_t count = list_read(addresses_used(config, is_primary), list);
    free(mail);
    bool changed = floating_set(l->net, list, count, l->config.id == 0);
    for (uint32_t i = 0; i < count; i++) {
        char text[IP_ADDR_TEXT_SIZE];
        ip_addr_format(&list[i], text);
        if (config_floating_named(config, text))
            changed |= floating_use(l->net, &list[i]);
    }
    /* The resets for an earlier change must not reach the client that waits for this reply. */
    if (changed)
        tcp_addresses_changing(l->tcp);
    l->addresses_moved |= changed;
}

static void follow_as_primary(struct mail *mail, void *worker)
{
    follow(mail, worker, true);
}

static void follow_as_other(struct mail *mail, void *worker)
{
    follow(mail, worker, false);
}

static void announce(struct mail *mail, void *worker)
{
    free(mail);
    floating_announce(container_from((struct worker *)worker, struct lcore, worker)->net);
}

static void disconnect_removed(struct mail *mail, void *worker)
{
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    free(mail);
    if (l->addresses_moved)
        tcp_addresses_changed(l->tcp);
    l->addresses_moved = false;
}

/* Starts using the probed addresses, because no other host has claimed them. */
static void use_all(struct mail *mail, void *worker)
{
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    free(mail);
    if (floating_use(l->net, NULL))
        tcp_addresses_changed(l->tcp);
}

static void post(struct lcore *l, void (*run)(struct mail *mail, void *worker))
{
    struct mail *mail = must_malloc(sizeof(*mail));
    mail->run = run;
    mail_post(&l->worker.mailbox, mail);
}

void addresses_follow(struct lcore *l, bool is_primary)
{
    post(l, is_primary ? follow_as_primary : follow_as_other);
}

void addresses_announce(struct lcore *l)
{
    post(l, announce);
}

void addresses_disconnect_removed(struct lcore *l)
{
    post(l, disconnect_removed);
}

/* Runs on the control thread, after the conflicts that the probes found. However late that is, the
 * lcores therefore drop the claimed addresses before they use the others. */
static void probes_conclude(struct mail *mail, void *control)
{
    struct lcore *l = container_from(mail, struct lcore, probes_done);
    for (unsigned i = 0; i < l->config.node->lcore_count; i++)
        post(l->peers[i], use_all);
}

void addresses_cron(struct lcore *l)
{
    if (l->link_up)
        conflict_tick(l->net);
    if (l->net->autoconf != NULL)
        autoconf_tick(l->net);
    if (l->net->floating.count == 0 || !l->link_up)
        return;
    floating_tick(l->net);
    if (l->probes_done.run != NULL || !floating_probe_done(l->net))
        return;
    l->probes_done.run = probes_conclude;
    mail_post(l->config.node->control, &l->probes_done);
}

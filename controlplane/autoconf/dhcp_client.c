#include "dhcp_client.h"
#include <string.h>

#define SECOND_US UINT64_C(1000000)

static const struct dhcp_actions nothing;

const char *dhcp_state_name(enum dhcp_state state)
{
    static const char *const names[] = {"selecting", "requesting", "probing",
                                        "bound",     "renewing",   "rebinding"};
    return names[state];
}

static void enter(struct dhcp_client *c, enum dhcp_state state, uint64_t due_us)
{
    c->state = state;
    c->tries = 0;
    c->due_us = due_us;
}

void dhcp_client_init(struct dhcp_client *c, const uint8_t mac[6], uint16_t mtu, uint64_t seed)
{
    *c = (struct dhcp_client){.state = DHCP_SELECTING, .mtu = mtu};
    memcpy(c->mac, mac, sizeof(c->mac));
    rng_seed(&c->rng, seed);
}

static uint64_t backoff_us(struct dhcp_client *c, uint32_t attempt)
{
    uint64_t wait_us = DHCP_BACKOFF_FIRST_US;
    for (; attempt > 0 && wait_us < DHCP_BACKOFF_MAX_US; attempt--)
        wait_us *= 2;
    return wait_us - wait_us / 4 + rng_below(&c->rng, wait_us / 2);
}

/* Only the first restart is immediate, so that a server which offers an address and then refuses it
 * is not flooded. */
static struct dhcp_actions restart(struct dhcp_client *c, enum dhcp_news news, uint64_t now_us)
{
    enter(c, DHCP_SELECTING, now_us + (c->restarts > 0 ? backoff_us(c, c->restarts - 1) : 0));
    c->restarts++;
    return (struct dhcp_actions){.news = news};
}

static struct dhcp_actions broadcast(const struct dhcp_client *c, enum dhcp_type type,
                                     uint64_t now_us)
{
    uint64_t elapsed_s = type == DHCP_DECLINE ? 0 : (now_us - c->began_us) / SECOND_US;
    struct dhcp_actions a = {
        .send = DHCP_SEND_BROADCAST,
        .request = {.type = type,
                    .xid = c->xid,
                    .elapsed_s = elapsed_s < UINT16_MAX ? (uint16_t)elapsed_s : UINT16_MAX,
                    .mtu = c->mtu}};
    memcpy(a.request.mac, c->mac, sizeof(c->mac));
    return a;
}

/* A DHCPREQUEST or DHCPDECLINE for the offered address. */
static struct dhcp_actions answer_offer(const struct dhcp_client *c, enum dhcp_type type,
                                        uint64_t now_us)
{
    struct dhcp_actions a = broadcast(c, type, now_us);
    a.request.requested_address = c->lease.settings.address;
    a.request.server = c->lease.server;
    return a;
}

/* Retransmissions keep the xid, because a server may probe the address for seconds before it makes
 * its offer. */
static struct dhcp_actions discover(struct dhcp_client *c, uint64_t now_us)
{
    if (c->tries == 0) {
        c->xid = (uint32_t)rng_next(&c->rng);
        c->began_us = now_us;
    }
    c->due_us = now_us + backoff_us(c, c->tries++);
    struct dhcp_actions a = broadcast(c, DHCP_DISCOVER, now_us);
    a.request.requested_address = c->previous_address;
    return a;
}

static struct dhcp_actions request(struct dhcp_client *c, uint64_t now_us)
{
    if (c->tries == DHCP_REQUEST_TRIES)
        return restart(c, DHCP_NEWS_NONE, now_us);
    if (c->tries == 0)
        c->requested_us = now_us;
    c->due_us = now_us + backoff_us(c, c->tries++);
    return answer_offer(c, DHCP_REQUEST, now_us);
}

static struct dhcp_actions probe(struct dhcp_client *c, uint64_t now_us)
{
    if (now_us >= c->expire_us)
        return restart(c, DHCP_NEWS_NONE, now_us);
    if (c->tries++ < DHCP_PROBES) {
        c->due_us = now_us + DHCP_PROBE_WAIT_US;
        return (struct dhcp_actions){.send = DHCP_SEND_PROBE};
    }
    c->restarts = 0;
    c->previous_address = c->lease.settings.address;
    enter(c, DHCP_BOUND, c->renew_us);
    return (struct dhcp_actions){.news = DHCP_NEWS_ACQUIRED};
}

/* Each request has its own xid, so that the start of the extended lease is unambiguous. The next
 * one follows after half of the time until T2 or the expiry (RFC 2131, 4.4.5). */
static struct dhcp_actions extend(struct dhcp_client *c, uint64_t now_us)
{
    if (now_us >= c->expire_us)
        return restart(c, DHCP_NEWS_EXPIRED, now_us);
    bool overdue = !c->overdue && now_us >= c->rebind_us;
    if (c->state == DHCP_BOUND) {
        c->began_us = now_us;
        c->state = DHCP_RENEWING;
    }
    if (overdue) {
        c->state = DHCP_REBINDING;
        c->overdue = true;
    }
    uint64_t left_us = (c->overdue ? c->expire_us : c->rebind_us) - now_us;
    uint64_t wait_us = left_us / 2 > DHCP_RENEW_WAIT_MIN_US ? left_us / 2 : DHCP_RENEW_WAIT_MIN_US;
    if (c->state == DHCP_REBINDING && now_us < c->rebind_us) /* after dhcp_client_link_up() */
        wait_us = backoff_us(c, c->tries++);
    c->due_us = now_us + (wait_us < left_us ? wait_us : left_us);
    c->xid = (uint32_t)rng_next(&c->rng);
    c->requested_us = now_us;
    struct dhcp_actions a = broadcast(c, DHCP_REQUEST, now_us);
    a.request.client_address = c->lease.settings.address;
    a.send = c->state == DHCP_RENEWING ? DHCP_SEND_TO_SERVER : DHCP_SEND_BROADCAST;
    a.news = overdue ? DHCP_NEWS_OVERDUE : DHCP_NEWS_NONE;
    return a;
}

struct dhcp_actions dhcp_client_tick(struct dhcp_client *c, uint64_t now_us)
{
    if (now_us < c->due_us)
        return nothing;
    switch (c->state) {
    case DHCP_SELECTING:
        return discover(c, now_us);
    case DHCP_REQUESTING:
        return request(c, now_us);
    case DHCP_PROBING:
        return probe(c, now_us);
    default:
        return extend(c, now_us);
    }
}

static void lease_take(struct dhcp_client *c, const struct dhcp_reply *r, const uint8_t mac[6])
{
    bool infinite = r->lease_s == DHCP_LEASE_INFINITE;
    c->lease = *r;
    c->overdue = false;
    memcpy(c->server_mac, mac, sizeof(c->server_mac));
    c->renew_us = infinite ? UINT64_MAX : c->requested_us + r->renew_s * SECOND_US;
    c->rebind_us = infinite ? UINT64_MAX : c->requested_us + r->rebind_s * SECOND_US;
    c->expire_us = infinite ? UINT64_MAX : c->requested_us + r->lease_s * SECOND_US;
}

static struct dhcp_actions acknowledged(struct dhcp_client *c, const struct dhcp_reply *r,
                                        const uint8_t mac[6], uint64_t now_us)
{
    bool had_lease = dhcp_state_has_lease(c->state);
    bool same_address = r->settings.address == c->lease.settings.address;
    bool same_settings = memcmp(&r->settings, &c->lease.settings, sizeof(r->settings)) == 0;
    lease_take(c, r, mac);
    if (had_lease && same_address) {
        enter(c, DHCP_BOUND, c->renew_us);
        return (struct dhcp_actions){.news = same_settings ? DHCP_NEWS_RENEWED : DHCP_NEWS_CHANGED};
    }
    enter(c, DHCP_PROBING, now_us);
    return (struct dhcp_actions){.news = had_lease ? DHCP_NEWS_REVOKED : DHCP_NEWS_NONE};
}

struct dhcp_actions dhcp_client_receive(struct dhcp_client *c, const struct dhcp_reply *r,
                                        const uint8_t source_mac[6], uint64_t now_us)
{
    if (r->xid != c->xid || memcmp(r->client_mac, c->mac, sizeof(c->mac)) != 0 ||
        c->state == DHCP_PROBING || c->state == DHCP_BOUND)
        return nothing;
    if (c->state == DHCP_SELECTING) {
        if (r->type != DHCP_OFFER || c->tries == 0)
            return nothing;
        c->lease = *r;
        enter(c, DHCP_REQUESTING, now_us);
        return request(c, now_us);
    }
    bool other_server = r->server != 0 && r->server != c->lease.server;
    if (r->type == DHCP_OFFER || (other_server && c->state != DHCP_REBINDING))
        return nothing;
    if (r->type == DHCP_ACK)
        return acknowledged(c, r, source_mac, now_us);
    c->previous_address = 0;
    return restart(c, c->state == DHCP_REQUESTING ? DHCP_NEWS_REFUSED : DHCP_NEWS_REVOKED, now_us);
}

/* A claim from the server's own MAC is proxy ARP: some virtual networks answer for every address.
 */
struct dhcp_actions dhcp_client_claimed(struct dhcp_client *c, uint32_t address,
                                        const uint8_t mac[6], uint64_t now_us)
{
    if (c->state != DHCP_PROBING || address != c->lease.settings.address ||
        memcmp(mac, c->server_mac, sizeof(c->server_mac)) == 0)
        return nothing;
    struct dhcp_actions a = answer_offer(c, DHCP_DECLINE, now_us);
    a.news = DHCP_NEWS_DECLINED;
    c->previous_address = 0;
    enter(c, DHCP_SELECTING, now_us + DHCP_DECLINE_WAIT_US);
    return a;
}

void dhcp_client_link_up(struct dhcp_client *c, uint64_t now_us)
{
    c->began_us = now_us;
    enter(c, dhcp_state_has_lease(c->state) ? DHCP_REBINDING : DHCP_SELECTING, now_us);
}

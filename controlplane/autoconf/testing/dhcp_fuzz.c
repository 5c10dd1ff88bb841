/* The DHCP reply parser and the client: an accepted reply has usable settings, and a client that
 * receives it, and then nothing more, always returns to selecting. */
#include <string.h>
#include "check.h"
#include "dhcp_client.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void lease_check(const struct dhcp_reply *r)
{
    const struct dhcp_settings *s = &r->settings;
    CHECK(r->server != 0 && r->renew_s > 0 && r->renew_s < r->rebind_s && r->rebind_s < r->lease_s);
    CHECK(s->address != 0 && s->prefix >= 1 && s->prefix <= 32 && s->gateway != s->address);
    CHECK((s->mtu == 0 || s->mtu >= 576) && s->route_count <= DHCP_ROUTES_MAX);
    for (uint32_t i = 0; i < s->route_count; i++) {
        const struct dhcp_route *route = &s->routes[i];
        CHECK(route->prefix <= 32 && route->gateway != s->address);
        CHECK((uint32_t)((uint64_t)route->destination << route->prefix) == 0);
    }
}

static void client_run(struct dhcp_reply *r)
{
    struct dhcp_client c;
    dhcp_client_init(&c, r->client_mac, 1500, r->xid);
    r->xid = dhcp_client_tick(&c, 0).request.xid;
    r->type = DHCP_OFFER;
    CHECK(dhcp_client_receive(&c, r, r->client_mac, 0).request.type == DHCP_REQUEST);
    r->type = DHCP_ACK;
    (void)dhcp_client_receive(&c, r, r->client_mac, 0);
    for (unsigned step = 0; c.state != DHCP_SELECTING && c.due_us != UINT64_MAX; step++) {
        CHECK(step < 100);
        (void)dhcp_client_tick(&c, c.due_us);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct dhcp_reply reply;
    if (dhcp_reply_parse(data, size, &reply) != NULL || reply.type == DHCP_NAK)
        return 0;
    lease_check(&reply);
    client_run(&reply);
    return 0;
}

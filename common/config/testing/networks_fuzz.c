/* The lines of the input are the values of the directives below. A refusal names a reason, and in
 * an accepted configuration every address and gateway is found in its own network. */
#include <string.h>
#include "check.h"
#include "config.h"
#include "networks.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void validate(const struct networks *all)
{
    CHECK(all->count >= 1 && all->count <= NETWORKS_MAX && all->route_count <= NETWORK_ROUTES_MAX);
    for (unsigned i = 0; i < all->count; i++) {
        const struct network *n = &all->network[i];
        CHECK(n->ip4.bits == 0 || networks_find(all, &n->ip4.addr) == i);
        CHECK(n->ip6.bits == 0 || networks_find(all, &n->ip6.addr) == i);
    }
    for (unsigned i = 0; i < all->route_count; i++) {
        CHECK(networks_find(all, &all->route[i].gateway) == all->route[i].network);
        CHECK(!networks_own(all, &all->route[i].gateway));
    }
    for (unsigned i = 0; i < TRAFFIC_CLASSES; i++)
        CHECK(all->traffic[i].network < all->count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const directives[] = {"networks",
                                             "routes",
                                             "ip",
                                             "ip6",
                                             "gateway",
                                             "floating-ip",
                                             "cluster-bus-network",
                                             "replication-network"};
    char err[CONFIG_ERROR_SIZE];
    struct networks all;
    struct config *config = config_new();
    for (size_t i = 0; i < count_of(directives) && size > 0; i++) {
        const uint8_t *end = memchr(data, '\n', size);
        struct slice line = slice_from(data, end ? (size_t)(end - data) : size);
        (void)config_set(config, slice_str(directives[i]), &line, 1, true, err);
        size_t used = line.len + (end != NULL);
        data += used;
        size -= used;
    }
    err[0] = '\0';
    if (networks_parse(config, &all, err))
        validate(&all);
    else
        CHECK(err[0] != '\0');
    config_free(config);
    return 0;
}

#include "peer_names.h"
#include <stdlib.h>
#include <string.h>
#include "bus_host.h"
#include "config.h"
#include "links.h"
#include "log.h"
#include "name_lookup.h"
#include "networks.h"

#define LOOKUPS_MAX 8 /* leaves resolver threads for replication and MIGRATE */
#define REFRESH_US 1000000
#define UNUSED_US 60000000

struct peer_name {
    struct peer_name *next;
    char host[BUS_IP_SIZE];
    unsigned references;
    unsigned turn; /* selects one of the addresses */
    bool wanted, failure_logged;
    uint64_t used_us, lookup_due_us;
    struct name_lookup *lookup;
    struct name_answer answer; /* the last one with addresses */
};

static struct peer_name *names;
static unsigned name_count;

static struct peer_name *name_find(const char *host)
{
    struct peer_name *name = names;
    while (name != NULL && strcmp(name->host, host) != 0)
        name = name->next;
    return name;
}

struct peer_name *peer_name_get(const char *host)
{
    if (!bus_host_is_name(slice_str(host)))
        return NULL;
    struct peer_name *name = name_find(host);
    if (name == NULL) {
        if (name_count == PEER_NAMES_MAX || (name = calloc(1, sizeof(*name))) == NULL)
            return NULL;
        strcpy(name->host, host);
        name->next = names;
        names = name;
        name_count++;
    }
    name->references++;
    name->wanted = true;
    return name;
}

void peer_name_put(struct peer_name *name, bool failed)
{
    name->references--;
    name->turn += failed && name->answer.count > 0;
}

bool peer_name_confirm(struct peer_name *name, const uint8_t address[16])
{
    name->wanted = true;
    for (unsigned i = 0; i < name->answer.count; i++)
        if (memcmp(name->answer.addresses[i], address, 16) == 0)
            return true;
    return false;
}

bool peer_names_address(const char *host, uint8_t address[16])
{
    char text[LINK_ADDRESS_TEXT_SIZE];
    const struct peer_name *name = name_find(host);
    if (name != NULL && name->answer.count > 0) {
        link_address_print(name->answer.addresses[name->turn % name->answer.count], text);
        host = text;
    }
    return bus_address_parse(slice_str(host), address);
}

static void lookup_step(struct peer_name *name, uint64_t now_us)
{
    if (name->lookup == NULL && name->wanted && now_us >= name->lookup_due_us)
        name->lookup = name_lookup_begin(slice_str(name->host),
                                         networks_family(config_get(), TRAFFIC_BUS), LOOKUPS_MAX);
    const struct name_answer *answer = name->lookup ? name_lookup_answer(name->lookup) : NULL;
    if (answer == NULL)
        return;
    /* A name server may rotate its answer, which must not replace an address that works. */
    uint8_t current[16];
    bool had_address = peer_names_address(name->host, current);
    for (unsigned i = 0; had_address && i < answer->count; i++)
        if (memcmp(answer->addresses[i], current, sizeof(current)) == 0)
            name->turn = i;
    if (answer->count > 0)
        name->answer = *answer;
    else if (!name->failure_logged)
        log_warning("Cannot resolve %s, the address of a cluster node: %s", name->host,
                    answer->why);
    name->failure_logged = answer->count == 0;
    name_lookup_end(name->lookup);
    name->lookup = NULL;
    name->wanted = false;
    name->lookup_due_us = now_us + REFRESH_US;
}

static void name_remove(struct peer_name **at)
{
    struct peer_name *name = *at;
    *at = name->next;
    name_count--;
    name_lookup_end(name->lookup);
    free(name);
}

bool peer_names_tick(uint64_t now_us)
{
    for (struct peer_name **at = &names, *name; (name = *at) != NULL;) {
        if (name->references > 0 || name->wanted)
            name->used_us = now_us;
        lookup_step(name, now_us);
        if (now_us - name->used_us > UNUSED_US)
            name_remove(at);
        else
            at = &name->next;
    }
    return names != NULL;
}

void peer_names_free(void)
{
    while (names != NULL)
        name_remove(&names);
}

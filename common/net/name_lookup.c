#include "name_lookup.h"
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include "beside.h"

/* The resolver thread and name_lookup_end() each exchange the state; the second to do so frees the
 * lookup. The state also publishes the answer, with release and acquire ordering. */
enum lookup_state { LOOKUP_RUNS, LOOKUP_DONE, LOOKUP_FORGOTTEN };

struct name_lookup {
    _Atomic(uint32_t) state;
    int family;
    char name[HOST_NAME_MAX_LEN + 1];
    struct name_answer answer;
};

static _Atomic(uint32_t) in_flight;

bool host_name_valid(struct slice name)
{
    static const char good[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:%";
    for (size_t i = 0; i < name.len; i++) {
        if (memchr(good, name.data[i], sizeof(good) - 1) == NULL)
            return false;
    }
    return name.len > 0 && name.len <= HOST_NAME_MAX_LEN;
}

static void address_add(struct name_answer *answer, const struct sockaddr *from)
{
    uint8_t *to = answer->addresses[answer->count];
    if (from->sa_family == AF_INET) {
        struct sockaddr_in in;
        memcpy(&in, from, sizeof(in));
        memcpy(to, (uint8_t[12]){[10] = 0xff, [11] = 0xff}, 12);
        memcpy(to + 12, &in.sin_addr, 4);
    } else if (from->sa_family == AF_INET6) {
        struct sockaddr_in6 in6;
        memcpy(&in6, from, sizeof(in6));
        memcpy(to, &in6.sin6_addr, 16);
        answer->scopes[answer->count] = in6.sin6_scope_id;
    } else {
        return;
    }
    answer->count++;
}

static void resolve(struct name_lookup *l)
{
    const struct addrinfo hints = {.ai_family = l->family, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    int error = getaddrinfo(l->name, NULL, &hints, &found);
    if (error != 0) {
        l->answer.why = gai_strerror(error);
        return;
    }
    for (struct addrinfo *a = found; a && l->answer.count < NAME_ADDRESSES_MAX; a = a->ai_next)
        address_add(&l->answer, a->ai_addr);
    freeaddrinfo(found);
    l->answer.why = "the name has no IP address";
}

static void *thread_main(void *arg)
{
    struct name_lookup *l = arg;
    resolve(l);
    atomic_fetch_sub(&in_flight, 1);
    if (atomic_exchange(&l->state, LOOKUP_DONE) == LOOKUP_FORGOTTEN)
        free(l);
    return NULL;
}

struct name_lookup *name_lookup_begin(struct slice name, int family, unsigned max)
{
    struct name_lookup *l = host_name_valid(name) ? calloc(1, sizeof(*l)) : NULL;
    if (!l)
        return NULL;
    l->family = family;
    memcpy(l->name, name.data, name.len);
    if (atomic_fetch_add(&in_flight, 1) < max && beside_start(NULL, thread_main, l))
        return l;
    atomic_fetch_sub(&in_flight, 1);
    free(l);
    return NULL;
}

const struct name_answer *name_lookup_answer(struct name_lookup *l)
{
    return atomic_load(&l->state) == LOOKUP_DONE ? &l->answer : NULL;
}

void name_lookup_end(struct name_lookup *l)
{
    if (l && atomic_exchange(&l->state, LOOKUP_FORGOTTEN) == LOOKUP_DONE)
        free(l);
}

/* A fake resolver that replaces the system's in tests. It has fixed names, one of which blocks
 * until released, and counts queries. Only one file of a program may include it. */
#pragma once
#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

static struct test_resolver {
    pthread_mutex_t slow; /* while the test holds it, lookups of "slow.test" block */
    _Atomic(unsigned) asked, answered;
    _Atomic(unsigned) moved; /* "db.test" resolves to its second address */
} test_resolver = {.slow = PTHREAD_MUTEX_INITIALIZER};

/* Resets the resolver. No lookup may be in flight. */
static inline void test_resolver_begin(void)
{
    atomic_store(&test_resolver.asked, 0);
    atomic_store(&test_resolver.answered, 0);
    atomic_store(&test_resolver.moved, 0);
}

static struct addrinfo *test_resolver_row(const char *address, struct addrinfo *next)
{
    struct {
        struct addrinfo info;
        struct sockaddr_storage address;
    } *row = calloc(1, sizeof(*row));
    CHECK(row);
    bool six = strchr(address, ':') != NULL;
    void *to = six ? (void *)&((struct sockaddr_in6 *)&row->address)->sin6_addr
                   : (void *)&((struct sockaddr_in *)&row->address)->sin_addr;
    row->address.ss_family = six ? AF_INET6 : AF_INET;
    CHECK(inet_pton(row->address.ss_family, address, to) == 1);
    row->info = (struct addrinfo){.ai_addr = (struct sockaddr *)&row->address, .ai_next = next};
    return &row->info;
}

/* Overrides libc's getaddrinfo() for the whole program. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **found)
{
    int error = 0;
    atomic_fetch_add(&test_resolver.asked, 1);
    if (strcmp(name, "slow.test") == 0) {
        pthread_mutex_lock(&test_resolver.slow);
        pthread_mutex_unlock(&test_resolver.slow);
    }
    if (strcmp(name, "none.test") == 0)
        error = EAI_NONAME;
    else if (strcmp(name, "two.test") == 0)
        *found = test_resolver_row("fd77::9", test_resolver_row("10.0.0.9", NULL));
    else
        *found =
            test_resolver_row(atomic_load(&test_resolver.moved) ? "10.0.0.8" : "10.0.0.7", NULL);
    atomic_fetch_add(&test_resolver.answered, 1);
    return error;
}

void freeaddrinfo(struct addrinfo *found)
{
    while (found) {
        struct addrinfo *next = found->ai_next;
        free(found);
        found = next;
    }
}

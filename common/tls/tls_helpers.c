#include "tls_helpers.h"
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <stddef.h>
#include <unistd.h>
#include "beside.h"

enum helper_state { HELPER_NONE, HELPER_BEGINS, HELPER_RUNS };

struct helper {
    struct mailbox box;
    _Atomic(uint32_t) queued; /* mail that is queued or running */
    /* stored with release by the starter, loaded with acquire by posters */
    _Atomic(uint32_t) state;
};

static struct helper helpers[TLS_HELPERS_MAX + 1]; /* the last is the priority helper */

static void *helper_main(void *arg)
{
    struct helper *h = arg;
    (void)pthread_setname_np(pthread_self(), "tls-helper");
    for (;;) {
        while (mailbox_run(&h->box, NULL, 1) > 0)
            atomic_fetch_sub_explicit(&h->queued, 1, memory_order_relaxed);
        if (!mailbox_sleep_begin(&h->box))
            continue;
        struct pollfd woken = {.fd = h->box.event_fd, .events = POLLIN};
        while (poll(&woken, 1, -1) < 0 && errno == EINTR)
            ;
        mailbox_sleep_end(&h->box);
    }
    return NULL;
}

static unsigned helpers_max(void)
{
    static _Atomic(unsigned) known;
    unsigned max = atomic_load_explicit(&known, memory_order_relaxed);
    if (max > 0)
        return max;
    cpu_set_t cpus;
    int count = sched_getaffinity(getpid(), sizeof(cpus), &cpus) == 0 ? CPU_COUNT(&cpus) : 1;
    count = (count + 1) / 2;
    max = count < 1 ? 1 : count > TLS_HELPERS_MAX ? TLS_HELPERS_MAX : (unsigned)count;
    atomic_store_explicit(&known, max, memory_order_relaxed);
    return max;
}

/* Starts the helper's thread. Returns false if it was already started, or cannot be created. */
static bool helper_begin(struct helper *h)
{
    uint32_t none = HELPER_NONE;
    if (!atomic_compare_exchange_strong(&h->state, &none, HELPER_BEGINS))
        return false;
    bool begun = mailbox_init(&h->box);
    if (begun && !beside_start(NULL, helper_main, h)) {
        mailbox_fini(&h->box);
        begun = false;
    }
    atomic_store_explicit(&h->state, begun ? HELPER_RUNS : HELPER_NONE, memory_order_release);
    return begun;
}

/* Starts the next unused helper. Returns NULL if all have been started, or if starting fails. */
static struct helper *another_begin(void)
{
    for (unsigned i = 0, max = helpers_max(); i < max; i++) {
        if (atomic_load_explicit(&helpers[i].state, memory_order_relaxed) == HELPER_NONE)
            return helper_begin(&helpers[i]) ? &helpers[i] : NULL;
    }
    return NULL;
}

static void helper_post(struct helper *h, struct mail *mail)
{
    atomic_fetch_add_explicit(&h->queued, 1, memory_order_relaxed);
    mail_post(&h->box, mail);
}

void tls_helper_post(struct mail *mail)
{
    struct helper *best = NULL;
    uint32_t least = UINT32_MAX;
    for (unsigned i = 0; i < TLS_HELPERS_MAX && least > 0; i++) {
        struct helper *h = &helpers[i];
        if (atomic_load_explicit(&h->state, memory_order_acquire) != HELPER_RUNS)
            continue;
        uint32_t queued = atomic_load_explicit(&h->queued, memory_order_relaxed);
        if (queued < least) {
            best = h;
            least = queued;
        }
    }
    struct helper *more = least > 0 ? another_begin() : NULL;
    best = more ? more : best;
    if (!best) {
        mail->run(mail, NULL);
        return;
    }
    helper_post(best, mail);
}

void tls_helper_post_priority(struct mail *mail)
{
    struct helper *h = &helpers[TLS_HELPERS_MAX];
    if (atomic_load_explicit(&h->state, memory_order_acquire) == HELPER_RUNS || helper_begin(h))
        helper_post(h, mail);
    else
        tls_helper_post(mail);
}

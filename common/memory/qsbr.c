#include "qsbr.h"
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <urcu/urcu-qsbr.h>
#include "check.h"
#include "reserve.h"

#define SCAN_READERS_MAX 8 /* qsbr_grace_poll() always scans up to this many readers */

struct qsbr_grace {
    uint64_t number;
    unsigned polls; /* qsbr_grace_poll() calls that have not scanned the readers */
};

struct reader {
    alignas(CACHE_LINE) _Atomic(uint64_t) seen; /* w: the reader, r: any; 0: offline */
    _Atomic(bool) taken;
};

static struct reader readers[QSBR_READERS_MAX];
static _Atomic(unsigned) readers_top; /* one above the highest ever taken */
static struct reader nobody;          /* of threads that are not registered: no one looks at it */
static thread_local struct reader *mine = &nobody;

/* In a structure, so that no other variable shares their cache lines. */
static struct {
    alignas(CACHE_LINE) _Atomic(uint64_t) last; /* begun; read by all readers */
    /* The result of the latest scan. w: any (release), r: any (acquire) */
    alignas(CACHE_LINE) _Atomic(uint64_t) passed;
} numbers = {.last = 1};

/* ThreadSanitizer does not know fences: there an atomic change of one word does the same. */
static void fence(void)
{
#ifdef SW_SANITIZE
    static _Atomic(uint64_t) word;
    atomic_fetch_add(&word, 1);
#else
    atomic_thread_fence(memory_order_seq_cst);
#endif
}

/* What liburcu's barriers order, said again where ThreadSanitizer can see it. */
static void order_say(void)
{
#ifdef SW_SANITIZE
    fence();
#endif
}

/* Never back: a value that was raised meanwhile stays. */
static void raise_to(_Atomic(uint64_t) *value, uint64_t to)
{
    uint64_t was = atomic_load_explicit(value, memory_order_relaxed);
    while (was < to && !atomic_compare_exchange_weak_explicit(value, &was, to, memory_order_acq_rel,
                                                              memory_order_relaxed)) {
    }
}

/* ---- readers ---- */

static struct reader *reader_take(void)
{
    for (unsigned i = 0; i < QSBR_READERS_MAX; i++) {
        if (atomic_exchange_explicit(&readers[i].taken, true, memory_order_acq_rel))
            continue;
        unsigned top = atomic_load(&readers_top);
        while (top <= i && !atomic_compare_exchange_weak(&readers_top, &top, i + 1)) {
        }
        return &readers[i];
    }
    return NULL;
}

void qsbr_register(void)
{
    CHECK(mine == &nobody);
    mine = reader_take();
    CHECK(mine);
    urcu_qsbr_register_thread();
    qsbr_online();
}

void qsbr_unregister(void)
{
    CHECK(mine != &nobody);
    qsbr_offline();
    urcu_qsbr_unregister_thread();
    atomic_store_explicit(&mine->taken, false, memory_order_release);
    mine = &nobody;
}

void qsbr_quiescent(void)
{
    uint64_t number = atomic_load_explicit(&numbers.last, memory_order_acquire);
    if (atomic_load_explicit(&mine->seen, memory_order_relaxed) != number)
        atomic_store_explicit(&mine->seen, number, memory_order_release);
    order_say();
    urcu_qsbr_quiescent_state();
    order_say();
}

void qsbr_offline(void)
{
    atomic_store_explicit(&mine->seen, 0, memory_order_release);
    order_say();
    urcu_qsbr_thread_offline();
}

void qsbr_online(void)
{
    urcu_qsbr_thread_online();
    atomic_store_explicit(&mine->seen, atomic_load_explicit(&numbers.last, memory_order_acquire),
                          memory_order_release);
    fence();
}

/* ---- grace periods ---- */

static uint64_t number_next(void)
{
    return 1 + atomic_fetch_add_explicit(&numbers.last, 1, memory_order_acq_rel);
}

static bool number_known_passed(uint64_t number)
{
    return atomic_load_explicit(&numbers.passed, memory_order_acquire) >= number;
}

static bool number_passed(uint64_t number)
{
    if (number_known_passed(number))
        return true;
    uint64_t least = atomic_load_explicit(&numbers.last, memory_order_acquire);
    fence();
    unsigned top = atomic_load_explicit(&readers_top, memory_order_acquire);
    for (unsigned i = 0; i < top; i++) {
        uint64_t seen = atomic_load_explicit(&readers[i].seen, memory_order_acquire);
        if (seen != 0 && seen < number) /* each further reader would cost a cache miss */
            return false;
        if (seen != 0 && seen < least)
            least = seen;
    }
    raise_to(&numbers.passed, least);
    return least >= number;
}

void qsbr_synchronize(void)
{
    bool online = mine != &nobody && atomic_load_explicit(&mine->seen, memory_order_relaxed) != 0;
    if (online)
        qsbr_offline();
    order_say();
    urcu_qsbr_synchronize_rcu();
    order_say();
    if (online)
        qsbr_online();
}

struct qsbr_grace *qsbr_grace_begin(void)
{
    struct qsbr_grace *grace = must_malloc(sizeof(*grace));
    *grace = (struct qsbr_grace){.number = number_next()};
    return grace;
}

bool qsbr_grace_passed(const struct qsbr_grace *grace)
{
    return number_passed(grace->number);
}

bool qsbr_grace_poll(struct qsbr_grace *grace)
{
    if (atomic_load_explicit(&readers_top, memory_order_relaxed) <= SCAN_READERS_MAX ||
        grace->polls == QSBR_POLLS_DEFERRED)
        return number_passed(grace->number);
    grace->polls++;
    return number_known_passed(grace->number);
}

void qsbr_grace_free(struct qsbr_grace *grace)
{
    free(grace);
}

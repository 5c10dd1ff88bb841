/* liburcu's QSBR flavour, with the one rule that the whole node keeps: every lcore is a registered
 * reader that is quiescent once per loop and offline whenever it waits.
 *
 * A pointer read from shared state (an entry, a segment, the configuration, the cluster view) lives
 * until the reader's next qsbr_quiescent() or qsbr_offline().
 *
 * Who can wait, as the control thread can, has liburcu wait for a grace period. An lcore cannot: it
 * begins one and looks now and then whether it has passed, which liburcu 0.13 does not offer. So
 * each reader also keeps a word for that, and a look costs a read of each reader's. What an lcore
 * has unlinked in one round it can use again in the next, while that is still in its cache.
 *
 * Memory ordering of those words. Grace periods are numbered; a reader's word says which number it
 * has seen, 0 while it is offline. A reader that is quiescent has seen number n by an acquire load,
 * so that it finds nothing that was unlinked before n began, and says so by a release store behind
 * its last look at what it found earlier. One that comes online stores its word, then passes a full
 * fence, then looks at shared state. Who asks has unlinked, then passed a full fence, then looks at
 * the reader's word. So either the reader is seen, or it finds nothing that was unlinked. liburcu's
 * barriers order the rest. ThreadSanitizer cannot see them (Debian builds it without compiler
 * atomics), so sanitizer builds say them again. */
#pragma once

/* Registered at one time, in a process. */
#define QSBR_READERS_MAX 256

void qsbr_register(void);
void qsbr_unregister(void);
/* Online readers only. */
void qsbr_quiescent(void);
void qsbr_offline(void);
void qsbr_online(void);
/* Waits for a grace period. Control and helper threads only; a registered caller is taken offline
 * meanwhile. */
void qsbr_synchronize(void);

/* One grace period for a batch. Owner: one thread at a time. */
struct qsbr_grace;
struct qsbr_grace *qsbr_grace_begin(void);
/* Acquire: every reader that was online at qsbr_grace_begin() has been quiescent since, and what
 * was unlinked before may be freed. A reader that asks again and again must be quiescent itself. */
bool qsbr_grace_passed(const struct qsbr_grace *grace);
/* Like qsbr_grace_passed(), for an lcore that polls in every loop iteration. With many readers, the
 * first QSBR_POLLS_DEFERRED calls for a grace period only use the results of other threads' scans.
 * The lcores then share about one scan per iteration, instead of each scanning on its own. */
#define QSBR_POLLS_DEFERRED 3
bool qsbr_grace_poll(struct qsbr_grace *grace);
/* At any time. */
void qsbr_grace_free(struct qsbr_grace *grace);

/* Who listens where: for each channel and pattern how many subscribers every lcore has. Shared by
 * all lcores, so that PUBLISH knows its receivers, and PUBSUB its counts, without asking anybody;
 * the subscribers themselves stand in their own lcore's tables (subscribe.h).
 *
 * A hash trie finds a name in logarithmic time, and grows without rehashing. Each kind also has a
 * list, so a walk visits only the names of its kind.
 *
 * Readers take no lock: they follow links under QSBR until their next quiescent state, or longer
 * between channels_hold() and channels_release(). Writers (subscribe, unsubscribe) take one
 * spinlock for a short walk.
 *
 * Memory ordering: a node's fields are written before it is linked with release; readers follow
 * links with acquire. Counts are relaxed: a subscriber is told only after its count was raised, so
 * whoever publishes because of that answer sees it. An unlinked node is freed after a grace period
 * and the end of the holds from before.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "metrics.h"
#include "numbers.h"
#include "slice.h"

struct channels;
/* Sharded channels have names of their own, which patterns do not match; so do prefixes of keys
 * (tracked_prefixes.c), which nobody subscribes to. */
enum channel_kind { CHANNEL_NAME, CHANNEL_PATTERN, CHANNEL_SHARD, CHANNEL_PREFIX, CHANNEL_KINDS };

struct channels *channels_new(unsigned lcore_count);
/* No reader is left. */
void channels_free(struct channels *c);

/* One more, one less subscriber of name on lcore. */
void channels_add(struct channels *c, enum channel_kind kind, struct slice name, unsigned lcore);
void channels_remove(struct channels *c, enum channel_kind kind, struct slice name, unsigned lcore);

/* [read] Subscribers of the channel itself; sets the bits of lcores that have some. */
uint64_t channels_subscribers(const struct channels *c, enum channel_kind kind,
                              struct slice channel, uint64_t *lcores);
_Static_assert(LCORES_MAX <= 64, "a bit per lcore");
/* [read] How many different patterns, or channels. */
uint64_t channels_count(const struct channels *c, enum channel_kind kind);
/* [read] About the steps of a walk through all patterns with a channel of len bytes, at most. */
uint64_t channels_pattern_steps(const struct channels *c, size_t len);

/* Patterns that match a channel (kind PATTERN), or channels that match a pattern. */
struct channels_walk {
    const struct channels *channels;
    enum channel_kind kind;
    struct slice
        name; /* that channel or pattern; may lie elsewhere for each piece; data NULL: any */
    struct channel *at;
    struct glob glob;
};
void channels_walk_begin(struct channels_walk *w, const struct channels *c, enum channel_kind kind,
                         struct slice name);
typedef void (*channels_found_fn)(void *arg, struct slice name, uint64_t subscribers,
                                  uint64_t lcores);
/* [read] Goes on for about so many steps, each some 1.5 ns; true: to the end. What comes and goes
 * between its pieces is found or not. */
#define CHANNELS_WALK_STEPS 16384
bool channels_walk(struct channels_walk *w, size_t steps, channels_found_fn found, void *arg);
/* [read] What is read now lives on until release, which gets what hold returned. */
unsigned channels_hold(struct channels *c);
void channels_release(struct channels *c, unsigned hold);

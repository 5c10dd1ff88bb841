/* Polled grace periods (common/memory/qsbr.c), and the holds on pub/sub channels that extend them.
 * The model's threads share their thread-local variables, so each scenario has one reader. */
#include "qsbr.h"
#include <stdlib.h>
#include <urcu/urcu-qsbr.h>
#include "channels.h"
#include "check.h"
#include "model.h"

/* liburcu only serves qsbr_synchronize(), which is not checked here. These replace it, so that its
 * barriers do not count and it has no state to restore. */
void urcu_qsbr_register_thread(void)
{
}

void urcu_qsbr_thread_online(void)
{
}

void urcu_qsbr_thread_offline(void)
{
}

void urcu_qsbr_quiescent_state(void)
{
}

static _Atomic(int *) published;

static void setup(void)
{
    atomic_init(&published, calloc(1, sizeof(int)));
}

static void setup_online(void)
{
    setup();
    qsbr_register();
}

static void setup_offline(void)
{
    setup_online();
    qsbr_offline();
}

static void use(void)
{
    const int *block = atomic_load_explicit(&published, memory_order_relaxed);
    CHECK(!block || *block == 0);
}

static void unlink_and_free(void)
{
    int *block = atomic_exchange_explicit(&published, NULL, memory_order_relaxed);
    if (qsbr_grace_passed(qsbr_grace_begin()))
        free(block);
}

/* Another lcore, whose result unlink_and_free() may find cached. */
static void poll_other_grace_period(void)
{
    (void)qsbr_grace_passed(qsbr_grace_begin());
}

static void use_in_two_iterations(void)
{
    use();
    qsbr_quiescent();
    use();
}

static void use_around_sleep(void)
{
    use();
    qsbr_offline();
    qsbr_online();
    use();
}

static void wake_and_use(void)
{
    qsbr_online();
    use();
}

static void register_and_use(void)
{
    qsbr_register();
    use();
}

/* ---- a time-sliced PUBLISH against PUNSUBSCRIBE ---- */

static struct channels *channels;

static void setup_channels(void)
{
    qsbr_register();
    channels = channels_new(1);
    channels_add(channels, CHANNEL_PATTERN, slice_str("a*"), 0);
    for (unsigned i = 0; i < 2; i++)
        channels_add(channels, CHANNEL_NAME, slice_str("other"), 0);
}

static void unsubscribe(void)
{
    channels_remove(channels, CHANNEL_PATTERN, slice_str("a*"), 0);
    /* This frees the pattern if its grace period has passed. */
    channels_remove(channels, CHANNEL_NAME, slice_str("other"), 0);
}

static void pattern_found(void *arg, struct slice name, uint64_t subscribers, uint64_t lcores)
{
    CHECK(name.data[0] == 'a');
}

static void walk_in_next_iteration(void)
{
    struct channels_walk walk;
    unsigned hold = channels_hold(channels);
    channels_walk_begin(&walk, channels, CHANNEL_PATTERN, slice_str("abc"));
    qsbr_quiescent();
    CHECK(channels_walk(&walk, CHANNELS_WALK_STEPS, pattern_found, NULL));
    channels_release(channels, hold);
}

const struct model_scenario qsbr_scenarios[] = {
    {"quiescent", setup_online, .threads = {unlink_and_free, use_in_two_iterations},
     .mutants = {"number_next rmw", "qsbr_quiescent load", "qsbr_quiescent store",
                 "number_passed load seen"}},
    {"offline", setup_online, .threads = {unlink_and_free, use_around_sleep},
     .mutants = {"qsbr_offline store", "qsbr_online store"}},
    {"online", setup_offline, .threads = {unlink_and_free, wake_and_use},
     .mutants = {"fence fence"}},
    {"register", setup, .threads = {unlink_and_free, register_and_use}, .mutants = {"fence fence"}},
    {"cached_result", setup_online,
     .threads = {unlink_and_free, poll_other_grace_period, use_in_two_iterations},
     .mutants = {"raise_to rmw", "number_known_passed load"}},
    {"channel_hold", setup_channels, .threads = {unsubscribe, walk_in_next_iteration},
     .mutants = {"retired_advance store", "channels_hold load", "retired_advance load",
                 "channels_release rmw"}},
    {NULL},
};

/* The cache of CLUSTER replies, in a shell without lcores. */
#include "replica_bench.h"
#include <poll.h>
#include <pthread.h>
#include "clock.h"
#include "cluster_shell_private.h"
#include "nodes_writer.h"
#include "test_folder.h"

enum { STORM = 1000 };

static struct test_folder folder;
static struct cluster_shared shared;
static struct cluster_shell *shell;
static struct mailbox client;
static struct admin_request *answered[STORM];
static unsigned answered_count;

static struct data_files host_files(void *arg)
{
    return (struct data_files){0};
}

static void host_vouch(void *arg, bool vouched, int position_fd)
{
}

static void on_reply(struct mail *mail, void *receiver)
{
    assert_true(answered_count < STORM);
    answered[answered_count++] = container_from(mail, struct admin_request, mail);
}

static void *answers_free(void *arg)
{
    while (answered_count > 0) {
        struct admin_request *request = answered[--answered_count];
        CHECK(request->shared->data[request->shared->len - 1] == '\n');
        admin_request_free(request);
    }
    return NULL;
}

static void ask(const char *name, bool resp3, enum cluster_family family)
{
    const struct slice word = slice_str(name);
    struct admin_request *request = admin_request_new(ADMIN_CLUSTER, &word, 1);
    assert_non_null(request);
    request->reply_to = &client;
    request->reply = on_reply;
    request->resp3 = resp3;
    request->family = (uint8_t)family;
    assert_int_equal(cluster_shell_serve(shell, request), ADMIN_LATER);
}

/* Runs the cache when its pause is over. Returns the number of new answers. */
static unsigned serve(void)
{
    shell->reply_cache.pause_until_us = 0;
    reply_cache_round(shell, 1);
    return mailbox_run(&client, NULL, UINT32_MAX);
}

/* Returns the reply, which is valid until the end of the test. */
static const struct admin_text *reply(const char *name, bool resp3, enum cluster_family family)
{
    ask(name, resp3, family);
    assert_int_equal(serve(), 1);
    return answered[answered_count - 1]->shared;
}

static bool has(const struct admin_text *text, const char *part)
{
    return memmem(text->data, text->len, part, strlen(part)) != NULL;
}

static void configure(void)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_CONFIG, .config = &shell->settings};
    cluster_shell_step(shell, &event);
}

static int set_up(void **state)
{
    static const char nodes[] =
        ID_A " 10.0.0.1:6379@16379 myself,master - 0 0 0 connected\n" ID_B
             " 10.0.0.2:6379@16379,,tls-port=7000,client-ipv6=fd00::2 master - 0 0 1 connected "
             "0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n";
    static struct copy_tracker copy;
    const struct cluster_host host = {.shared = &shared,
                                      .copy = &copy,
                                      .key_count = host_keys,
                                      .files = host_files,
                                      .aof_vouch = host_vouch};
    char err[CLUSTER_SHELL_ERROR_SIZE];
    setup(state);
    test_folder_make(&folder);
    const struct slice path = slice_str(test_path(&folder, "nodes.conf"));
    test_file_write((const char *)path.data, nodes, strlen(nodes));
    struct config *config = config_copy(config_get());
    assert_true(config_set(config, slice_str("cluster-config-file"), &path, 1, true, err));
    config_publish(config);
    assert_true(mailbox_init(&client));
    if ((shell = cluster_shell_new(&host, &b.control, err)) == NULL)
        fail_msg("%s", err);
    cluster_shell_connect(shell, b.shell);
    cluster_shell_start(shell, NULL, 0, 1);
    return 0;
}

static int tear_down(void **state)
{
    answers_free(NULL);
    ask("info", false, CLUSTER_FAMILY_IP4); /* a waiting request must be freed */
    while (nodes_writer_waiting_us(shell->writer, UINT64_MAX) > 0) {
        (void)poll(NULL, 0, 1);
        run();
    }
    cluster_shell_stop(shell);
    run();
    cluster_shell_free(shell);
    mailbox_fini(&client);
    test_folder_remove(&folder);
    return teardown(state);
}

static void a_storm_takes_one_step(void **state)
{
    static const char *const names[] = {"slots", "SHARDS", "nodes", "info", "links"};
    for (size_t i = 0; i < count_of(names); i++) {
        uint64_t steps = shell->steps;
        for (unsigned j = 0; j < STORM; j++)
            ask(names[i], false, CLUSTER_FAMILY_IP4);
        assert_int_equal(serve(), STORM);
        assert_int_equal(shell->steps, steps + 1);
        assert_ptr_equal(answered[0]->shared, answered[STORM - 1]->shared);
        /* An lcore and the control thread drop their references concurrently. */
        pthread_t lcore;
        assert_int_equal(pthread_create(&lcore, NULL, answers_free, NULL), 0);
        reply_cache_clear(&shell->reply_cache);
        assert_int_equal(pthread_join(lcore, NULL), 0);
    }
}

static void a_text_lasts_until_its_contents_change(void **state)
{
    const struct admin_text *first = reply("slots", false, CLUSTER_FAMILY_IP4);
    assert_ptr_equal(reply("slots", false, CLUSTER_FAMILY_IP4), first);
    configure();
    assert_ptr_equal(reply("slots", false, CLUSTER_FAMILY_IP4), first);
    assert_false(has(first, "$1\r\n?\r\n"));
    shell->settings.endpoint = CLUSTER_ENDPOINT_HOSTNAME;
    configure();
    assert_true(has(reply("slots", false, CLUSTER_FAMILY_IP4), "$1\r\n?\r\n"));
    first = reply("info", false, CLUSTER_FAMILY_IP4);
    assert_ptr_not_equal(reply("info", false, CLUSTER_FAMILY_IP4), first);
}

static _Atomic(bool) change_announced;

static void *await_change(void *arg)
{
    const struct admin_text *text = arg;
    bool announced, current;
    do {
        (void)poll(NULL, 0, 0);
        announced = atomic_load_explicit(&change_announced, memory_order_acquire);
        current = atomic_load_explicit(&text->current, memory_order_relaxed);
    } while (!announced);
    return current ? arg : NULL;
}

static void a_text_is_current_only_until_the_next_step(void **state)
{
    assert_false(reply("info", false, CLUSTER_FAMILY_IP4)->current);
    const struct admin_text *text = reply("slots", false, CLUSTER_FAMILY_IP4);
    assert_true(text->current);
    pthread_t lcore;
    void *stale;
    assert_int_equal(pthread_create(&lcore, NULL, await_change, answered[1]->shared), 0);
    configure();
    atomic_store_explicit(&change_announced, true, memory_order_release);
    assert_int_equal(pthread_join(lcore, &stale), 0);
    assert_null(stale);
    assert_ptr_equal(reply("slots", false, CLUSTER_FAMILY_IP4), text);
    assert_true(text->current);
    reply_cache_clear(&shell->reply_cache);
    assert_false(text->current);
}

static void each_kind_of_client_has_its_own_text(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        assert_true(has(reply("slots", false, CLUSTER_FAMILY_IP4), "10.0.0.2\r\n:6379\r\n"));
        assert_true(has(reply("slots", false, CLUSTER_FAMILY_IP6), "fd00::2\r\n:6379\r\n"));
        assert_true(has(reply("slots", false, CLUSTER_FAMILY_IP6 | CLUSTER_OTHER_PORT),
                        "fd00::2\r\n:7000\r\n"));
        assert_true(has(reply("slots", true, CLUSTER_FAMILY_IP4), "%0\r\n"));
    }
}

static void entries_take_turns_with_pauses(void **state)
{
    struct reply_cache *cache = &shell->reply_cache;
    ask("info", false, CLUSTER_FAMILY_IP4);
    ask("links", false, CLUSTER_FAMILY_IP4);
    uint64_t start_us = clock_now_us();
    assert_int_equal(serve(), 1);
    assert_true(cache->pause_until_us >= start_us);
    assert_true(cluster_shell_next_us(shell) <= cache->pause_until_us);
    reply_cache_round(shell, cache->pause_until_us - 1);
    assert_int_equal(mailbox_run(&client, NULL, UINT32_MAX), 0);
    ask("info", false, CLUSTER_FAMILY_IP4);
    assert_int_equal(serve(), 1);
    assert_true(slice_equal_word(answered[1]->words[0], "links"));
    assert_int_equal(serve(), 1);
    assert_int_equal(reply_cache_next_us(cache), UINT64_MAX);
}

static void an_unused_text_is_dropped(void **state)
{
    const struct admin_text *text = reply("shards", false, CLUSTER_FAMILY_IP4);
    reply_cache_round(shell, shell->reply_cache.sweep_us);
    assert_int_equal(atomic_load(&text->refs), 2);
    reply_cache_round(shell, shell->reply_cache.sweep_us);
    assert_int_equal(atomic_load(&text->refs), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_storm_takes_one_step),
        TEST(a_text_lasts_until_its_contents_change),
        TEST(a_text_is_current_only_until_the_next_step),
        TEST(each_kind_of_client_has_its_own_text),
        TEST(entries_take_turns_with_pauses),
        TEST(an_unused_text_is_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Several threads load one file, and the result is that of a single thread. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
#include "test_cmocka.h"
#include "beside.h"
#include "config.h"
#include "load_thread.h"
#include "qsbr.h"
#include "rdb_crc.h"
#include "rdb_format.h"

#define KEYS 60000
#define DATABASES 3
#define LARGE_BYTES 300000 /* more than a buffer */

static struct {
    uint8_t data[8 << 20];
    size_t len, record_at[KEYS];
} file;

static void put(const void *bytes, size_t len)
{
    assert_true(file.len + len <= sizeof(file.data));
    memcpy(file.data + file.len, bytes, len);
    file.len += len;
}

#define PUT(...) put((const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__}))

static void name_put(unsigned i)
{
    char name[16];
    int len = snprintf(name, sizeof(name), "key:%05u", i);
    PUT((uint8_t)len);
    put(name, (size_t)len);
}

static void record_put(unsigned i)
{
    static const uint8_t large[LARGE_BYTES];
    if (i % 7 == 0)
        PUT(RDB_OP_SELECT, (uint8_t)(i / 7 % DATABASES));
    if (i % 10 < 2) /* in 1970, or in the year 36,000 */
        PUT(RDB_OP_EXPIRY_MS, 1, 0, 0, 0, 0, 0, (uint8_t)(i % 10 * 4), 0);
    file.record_at[i] = file.len;
    PUT(i % 3 ? RDB_STRING : RDB_SET);
    name_put(i);
    if (i % 3 == 0) {
        PUT(2);
        name_put(i);
        name_put(i + 1);
    } else if (i % 15000 == 2) {
        PUT(RDB_LEN_32, 0, LARGE_BYTES >> 16, LARGE_BYTES >> 8 & 255, LARGE_BYTES & 255);
        put(large, sizeof(large));
    } else {
        name_put(i);
    }
}

static int file_make(void **state)
{
    file.len = 0;
    put("REDIS0010", 9);
    for (unsigned i = 0; i < KEYS; i++)
        record_put(i);
    PUT(RDB_OP_END);
    uint64_t crc = rdb_crc(0, file.data, file.len);
    put(&crc, sizeof(crc));
    return 0;
}

static void on_ended(void *arg, struct load *l)
{
    *(bool *)arg = true;
}

static void end_await(struct mailbox *mailbox, const bool *ended)
{
    qsbr_offline();
    while (mailbox_run(mailbox, NULL, 1), !*ended)
        usleep(1000);
    qsbr_online();
}

static struct load *load_with(unsigned threads, bool check_only)
{
    struct mailbox mailbox;
    bool ended = false;
    int fd = memfd_create("rdb", 0);
    assert_int_equal(pwrite(fd, file.data, file.len, 0), file.len);
    assert_true(mailbox_init(&mailbox));
    struct load *l = load_new(&(struct load_options){.fd = fd,
                                                     .threads = threads,
                                                     .check_only = check_only,
                                                     .mailbox = &mailbox,
                                                     .ended = on_ended,
                                                     .arg = &ended});
    assert_non_null(l);
    end_await(&mailbox, &ended);
    mailbox_fini(&mailbox);
    close(fd);
    return l;
}

static void all_keys_arrive_in_their_databases(void **state)
{
    struct load *one = load_with(1, false), *many = load_with(4, false);
    struct load_result *result = load_result(many);
    assert_true(result->good);
    assert_int_equal(result->end, file.len);
    assert_int_equal(result->info.keys, KEYS - KEYS / 10);
    assert_int_equal(result->info.expired, KEYS / 10);
    assert_int_equal(ks_count(result->data), KEYS - KEYS / 10);
    assert_int_equal(ks_expiring_count(result->data), KEYS / 10);
    struct ks *ks = ks_new(result->data, 0, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "key:%05u", i);
        struct key key = key_in(ks->databases[i / 7 % DATABASES], slice_str(name));
        assert_int_equal(ks_get(ks, &key, 0) != NULL, i % 10 != 0);
    }
    ks_free(ks);
    for (unsigned i = 0; i < DATABASES; i++)
        assert_int_equal(ks_size(result->data, i).keys, ks_size(load_result(one)->data, i).keys);
    load_free(one);
    load_free(many);
    many = load_with(4, true);
    assert_int_equal(load_result(many)->info.keys, KEYS);
    load_free(many);
}

/* The checksum is wrong too, and another thread may find that earlier. */
static void the_first_error_is_reported(void **state)
{
    uint8_t *set = file.data + file.record_at[KEYS - 3];
    memcpy(set + 22, set + 12, 10); /* the same member twice */
    struct load *one = load_with(1, false), *many = load_with(4, false);
    assert_false(load_result(many)->good);
    assert_null(load_result(many)->data);
    assert_non_null(strstr(load_result(many)->error, "invalid value encoding"));
    assert_string_equal(load_result(many)->error, load_result(one)->error);
    load_free(one);
    load_free(many);
}

static void a_duplicate_in_another_buffer_is_found(void **state)
{
    unsigned last = KEYS / 210 * 210 + 4; /* has the database and the type of key 4 */
    memcpy(file.data + file.record_at[last], file.data + file.record_at[4], 11);
    struct load *l = load_with(4, false);
    assert_non_null(strstr(load_result(l)->error, "duplicate key"));
    load_free(l);
}

static unsigned threads_on(const cpu_set_t *wanted)
{
    unsigned count = 0;
    cpu_set_t cpus;
    DIR *threads = opendir("/proc/self/task");
    assert_non_null(threads);
    for (const struct dirent *e; (e = readdir(threads)) != NULL;)
        count += e->d_name[0] != '.' &&
                 sched_getaffinity(atoi(e->d_name), sizeof(cpus), &cpus) == 0 &&
                 CPU_EQUAL(&cpus, wanted);
    closedir(threads);
    return count;
}

/* The threads wait for an empty pipe, so they can be counted. */
static void one_spare_cpu_does_not_limit_the_threads(void **state)
{
    cpu_set_t given, spare;
    struct mailbox mailbox;
    bool ended = false;
    int ends[2];
    assert_int_equal(sched_getaffinity(0, sizeof(given), &given), 0);
    if (CPU_COUNT(&given) < 2)
        skip();
    CPU_ZERO(&spare);
    CPU_SET(sched_getcpu(), &spare);
    beside_confine(&given, &spare, &given);
    assert_int_equal(pipe(ends), 0);
    assert_true(mailbox_init(&mailbox));
    struct load *l = load_new(&(struct load_options){
        .fd = ends[0], .threads = 2, .mailbox = &mailbox, .ended = on_ended, .arg = &ended});
    assert_non_null(l);
    for (int waited_ms = 0; threads_on(&given) < 2 && waited_ms < 20000; waited_ms++)
        usleep(1000);
    unsigned threads = threads_on(&given);
    close(ends[1]);
    end_await(&mailbox, &ended);
    load_free(l);
    mailbox_fini(&mailbox);
    close(ends[0]);
    assert_int_equal(threads, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(all_keys_arrive_in_their_databases, file_make),
        cmocka_unit_test_setup(the_first_error_is_reported, file_make),
        cmocka_unit_test_setup(a_duplicate_in_another_buffer_is_found, file_make),
        cmocka_unit_test(one_spare_cpu_does_not_limit_the_threads),
    };
    qsbr_register();
    config_publish(config_new());
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    qsbr_unregister();
    config_unpublish();
    return failed;
}

#include "resync_progress.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "log.h"
#include "test_folder.h"

static struct repl_shared repl;
static struct resync_progress progress;
static uint64_t now_us = 1000000;

/* Ticks once a second, and receives so many MB after each tick. */
static void run(unsigned seconds, uint64_t mb_per_s)
{
    for (unsigned i = 0; i < seconds; i++, now_us += 1000000) {
        resync_progress_tick(&progress, &repl, now_us);
        atomic_fetch_add(&repl.incoming.bytes, mb_per_s << 20);
    }
}

static void test_lines(void **state)
{
    static const char *const expected[] = {
        "Receiving the snapshot of primary p:7: 10.0 MB in 5 s, now 2.0 MB/s",
        ": 10.0 MB in 10 s, now 0.0 MB/s", ": 5.0 of 8.0 MB in 5 s, now 1.0 MB/s, about 3 s left"};
    struct repl_view view = {
        .role = REPL_ROLE_REPLICA, .link = REPL_LINK_SYNC, .primary_host = "p", .primary_port = 7};
    struct test_folder folder;
    test_folder_make(&folder);
    assert_true(log_open(test_path(&folder, "log"), LOG_LEVEL_NOTICE));
    run(10, 0);
    repl_view_publish(&repl, &view);
    run(5, 2);
    run(6, 0);
    atomic_store(&repl.incoming.bytes, 0);
    atomic_store(&repl.incoming.size, 8 << 20);
    run(6, 1);
    atomic_store(&repl.incoming.complete, true);
    run(10, 0);
    atomic_store(&repl.incoming.complete, false);
    view.link = REPL_LINK_CONNECTED;
    run(10, 0);
    log_close();
    char *log = test_file_read(test_path(&folder, "log")), *line = strtok(log, "\n");
    for (size_t i = 0; i < 3; i++, line = strtok(NULL, "\n")) {
        assert_non_null(line);
        assert_non_null(strstr(line, ":S "));
        assert_non_null(strstr(line, expected[i]));
    }
    assert_null(line);
    free(log);
    test_folder_remove(&folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_lines)};
    return cmocka_run_group_tests_name("resync_progress", tests, NULL, NULL);
}

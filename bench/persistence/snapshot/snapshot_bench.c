/* What a snapshot costs the lcore that takes it: prints keys, bytes of RDB, seconds of CPU, and how
 * long its pieces were, in microseconds of CPU (half of them, 99 %, 99.9 %).
 *
 * usage: snapshot-bench KEYS VALUE_BYTES */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include "check.h"
#include "qsbr.h"
#include "snapshot.h"
#include "test_node.h"

struct run {
    struct snapshot *snapshot;
    struct chain_reader reader;
    uint64_t bytes;
    bool ended;
    uint32_t *pieces_ns;
    size_t count, room;
};

static void on_cut(void *arg, uint64_t log_end)
{
    struct run *run = arg;
    CHECK(chain_reader_open(&run->reader, snapshot_bytes(run->snapshot), 0));
}

static void on_end(void *arg, bool ok)
{
    CHECK(ok);
    ((struct run *)arg)->ended = true;
}

static uint64_t cpu_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static int compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

static void piece(struct run *run, struct worker *w)
{
    uint64_t start_ns = cpu_ns();
    mailbox_run(&w->mailbox, w, 64);
    (void)snapshot_run(w, 0);
    uint64_t took_ns = cpu_ns() - start_ns;
    if (run->count == run->room) {
        run->room = run->room ? 2 * run->room : 4096;
        run->pieces_ns = realloc(run->pieces_ns, run->room * sizeof(uint32_t));
        CHECK(run->pieces_ns);
    }
    run->pieces_ns[run->count++] = (uint32_t)took_ns;
    qsbr_quiescent();
}

static void read_all(struct run *run)
{
    struct slice part;
    while (run->reader.block && (part = chain_reader_peek(&run->reader)).len > 0) {
        run->bytes += part.len;
        chain_reader_skip(&run->reader, part.len);
    }
}

static void print(struct run *run, const char *keys)
{
    double total_ns = 0;
    qsort(run->pieces_ns, run->count, sizeof(uint32_t), compare);
    for (size_t i = 0; i < run->count; i++)
        total_ns += run->pieces_ns[i];
    printf("%s %llu %.3f %.1f %.1f %.1f\n", keys, (unsigned long long)run->bytes, total_ns / 1e9,
           run->pieces_ns[run->count / 2] / 1e3, run->pieces_ns[run->count * 99 / 100] / 1e3,
           run->pieces_ns[run->count * 999 / 1000] / 1e3);
}

int main(int argc, char **argv)
{
    char text[128];
    struct run run = {0};
    if (argc != 3) {
        fprintf(stderr, "usage: snapshot-bench KEYS VALUE_BYTES\n");
        return EXIT_FAILURE;
    }
    struct test_node *node = test_node_new(1);
    struct test_client *client = test_connect(node, 0);
    test_node_config(node, "enable-debug-command", "yes");
    snprintf(text, sizeof(text), "DEBUG POPULATE %s key %s\r\n", argv[1], argv[2]);
    test_send(client, text, strlen(text));
    CHECK(strcmp(test_replies(client, NULL), "+OK\r\n") == 0);
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end, .arg = &run};
    run.snapshot = snapshot_start(test_worker(node, 0), &options);
    CHECK(run.snapshot);
    while (!run.ended) {
        piece(&run, test_worker(node, 0));
        read_all(&run);
    }
    read_all(&run);
    print(&run, argv[1]);
    return EXIT_SUCCESS; /* memory goes with the process */
}

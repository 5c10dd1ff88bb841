/* The fixture of the AOF's tests: a node with two clients, in a temporary directory. */
#pragma once
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "aof_headers.h"
#include "test_node.h"

#define DIR "appendonlydir/"
#define MANIFEST DIR "appendonly.aof.manifest"

static struct test_node *node;
static struct test_client *client, *other;
static char directory[] = "/tmp/slotwire-aof-XXXXXX", before[4096];

static inline int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    other = test_connect(node, 1);
    strcpy(directory + sizeof(directory) - 7, "XXXXXX");
    assert_non_null(getcwd(before, sizeof(before)));
    assert_non_null(mkdtemp(directory));
    return chdir(directory);
}

static inline int teardown(void **state)
{
    test_node_free(node);
    int removed = system("rm -r appendonlydir");
    return removed | chdir(before) | rmdir(directory);
}

/* Returns a file's content, NUL-terminated and valid until the next call. */
static inline const char *content(const char *name)
{
    static char text[4096];
    int fd = open(name, O_RDONLY);
    ssize_t len = fd < 0 ? 0 : read(fd, text, sizeof(text) - 1);
    text[len > 0 ? len : 0] = '\0';
    if (fd >= 0)
        close(fd);
    return text;
}

/* Like content(), for an incremental file without those headers. */
static inline const char *commands(const char *name)
{
    char *text = (char *)(uintptr_t)content(name);
    text[headers_remove(text, strlen(text))] = '\0';
    return text;
}

static inline void touch(const char *name)
{
    int fd = open(name, O_WRONLY | O_CREAT, 0600);
    assert_true(fd >= 0);
    close(fd);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

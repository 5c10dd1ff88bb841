/* The replication log of a test node (test_node.h), switched on and read as text. */
#pragma once
#include "repl_feed.h"
#include "test_node.h"

struct test_log;

/* Switches the log on and reads from its end on. */
struct test_log *test_log_new(struct test_node *n);
void test_log_free(struct test_log *t);
/* The commands since the last call, a line each, arguments parted by blanks; bytes that are no text
 * as \xhh. Good until the next call. */
const char *test_log_take(struct test_log *t);
/* The same as bytes. */
struct slice test_log_bytes(struct test_log *t);
/* Converts such bytes to that text, which the caller frees. */
char *test_log_text(struct slice bytes);

/* Sends the requests of random_command.h to the in-process test node. */
#pragma once
#include <stdlib.h>
#include "random_command.h"
#include "test_node.h"

/* Queues the request for the client without running its lcore, and empties it. */
static inline void request_push(struct request *r, struct test_client *c)
{
    struct text bytes = {0};
    request_finish(r, &bytes);
    test_stream_push(c->stream, bytes.data, bytes.len);
    free(bytes.data);
}

static inline void test_value_store(struct test_client *c, const char *key,
                                    const struct test_value *value, unsigned field_ttl_ms)
{
    struct request r = {0};
    test_value_add(&r, key, value, field_ttl_ms);
    request_push(&r, c);
    test_node_run(c->node);
    CHECK(strcmp(test_replies(c, NULL), ":1\r\n") == 0);
}

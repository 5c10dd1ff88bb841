/* Parses a primary's RESP2 reply to HELLO incrementally, and finds its JSON module in the list of
 * modules. Unlike INFO and MODULE LIST, HELLO needs no ACL permission.
 *
 * Pure; it allocates nothing. A zeroed struct is ready. A reply may have HELLO_REPLY_MAX_BYTES. */
#pragma once
#include <stdint.h>
#include "json_rules.h"
#include "resp_read.h"

#define HELLO_REPLY_MAX_BYTES (1 << 20)

struct hello_reply {
    enum json_module module; /* the result */
    uint32_t json_version;   /* of JSON_MODULE_REDIS */
    bool is_error;           /* the primary has refused HELLO */
    uint64_t bytes;          /* read so far */
    uint64_t values_after;   /* values that follow the current one, at all levels */
    bool follows_name;       /* the previous value was "name" */
    struct resp_reader reader;
    char line[1024];
};

/* Reads bytes up to the end of the reply, and sets *used to their number. */
enum resp_read hello_reply_read(struct hello_reply *h, struct slice bytes, size_t *used);

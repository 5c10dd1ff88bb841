/* A message or register that parses is printed in a form that parses to the same value. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "nodes_conf.h"
#include "sync_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

static void message_check(struct slice input)
{
    struct sync_message message, again;
    struct text text = {0};
    if (!sync_message_parse(SYNC_STORE, input, &message))
        return;
    sync_message_print(&text, &message);
    CHECK(sync_message_parse(SYNC_STORE, slice_from(text.data, text.len), &again));
    CHECK(memcmp(&message, &again, sizeof(message)) == 0);
    free(text.data);
}

static void register_check(struct slice input)
{
    struct sync_register stored, again;
    struct text text = {0};
    if (!sync_register_parse(input, &stored))
        return;
    sync_register_print(&text, &stored);
    CHECK(sync_register_parse(slice_from(text.data, text.len), &again));
    CHECK(memcmp(&stored, &again, sizeof(stored)) == 0);
    free(text.data);
}

static void voters_check(struct slice input)
{
    struct voter_register stored, again;
    struct text text = {0};
    if (!voter_register_parse(input, &stored))
        return;
    voter_register_print(&text, &stored);
    CHECK(voter_register_parse(slice_from(text.data, text.len), &again));
    CHECK(memcmp(&stored, &again, sizeof(stored)) == 0);
    free(text.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    message_check(slice_from(data, len));
    register_check(slice_from(data, len));
    voters_check(slice_from(data, len));
    return 0;
}

/* Any bytes as a link's stream of packed messages. Each frame that they expand to is decoded, and
 * must cross a second link unchanged. */
#include <stdlib.h>
#include "bus_pack.h"
#include "check.h"
#include "test_bus.h"

static const struct bus_limits limits = {BUS_FRAME_MAX, BUS_PUBLISH_MAX, false};

/* Returns a frame in memory of exactly its size, for the address sanitizer, or an empty slice. */
static struct slice unpack(struct bus_packer *p, struct slice head, struct slice body)
{
    enum bus_reason why;
    uint8_t *joined = malloc(head.len + body.len), *frame = NULL;
    CHECK(joined);
    memcpy(joined, head.data, head.len);
    memcpy(joined + head.len, body.data, body.len);
    struct slice packed = slice_from(joined, head.len + body.len);
    size_t len = bus_unpacked_length(p, packed, &why);
    if (len > 0) {
        frame = malloc(len);
        CHECK(frame && len <= BUS_PACKED_FRAME_MAX && bus_unpack(p, packed, frame));
    }
    free(joined);
    return slice_from(frame, len);
}

static void forward(struct bus_packer *second, struct slice frame)
{
    uint8_t head[BUS_PACKED_HEAD_MAX];
    struct slice body = slice_from(frame.data + BUS_HEADER_SIZE, frame.len - BUS_HEADER_SIZE);
    size_t head_len = bus_pack(second, frame.data, &body, head);
    struct slice again = unpack(second, slice_from(head, head_len), body);
    CHECK(again.len == frame.len && memcmp(again.data, frame.data, frame.len) == 0);
    free((void *)(uintptr_t)again.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bus_packer first = {0}, second = {0};
    struct bus_framer framer;
    struct bus_message m;
    struct slice input = slice_from(data, size), message;
    enum bus_reason why;
    bus_framer_init(&framer);
    while (bus_framer_take(&framer, &input, &limits, &message, &why) == BUS_OK) {
        if (!bus_is_packed(message.data))
            continue;
        struct slice frame = unpack(&first, message, slice_from(data, 0));
        if (frame.len == 0)
            break;
        if (bus_decode(frame, &limits, &m, &why) == BUS_OK)
            (void)test_bus_touch(&m);
        forward(&second, frame);
        free((void *)(uintptr_t)frame.data);
    }
    bus_framer_free(&framer);
    bus_packer_free(&first);
    bus_packer_free(&second);
    return 0;
}

/* The router advertisement parser and the router list. The input is a series of records: the last
 * byte of the source address, the seconds that pass, a length, and the ICMPv6 message. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "router_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Parses an exact copy, so that the sanitizer sees a read past the end. */
static bool parse(const uint8_t *data, size_t len, uint8_t router, struct router_advert *advert)
{
    const uint8_t source[16] = {0xfe, 0x80, [15] = router};
    uint8_t *copy = malloc(len > 0 ? len : 1);
    if (copy == NULL)
        abort();
    memcpy(copy, data, len);
    bool valid = router_advert_parse(copy, len, source, 255, advert);
    free(copy);
    return valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct router_list list;
    struct router_advert advert;
    uint64_t now_us = 1;
    router_list_init(&list, 1);
    for (size_t at = 0; size - at >= 3 && size - at - 3 >= data[at + 2]; at += 3u + data[at + 2]) {
        now_us += data[at + 1] * UINT64_C(1000000);
        if (parse(data + at + 3, data[at + 2], data[at], &advert))
            router_list_receive(&list, &advert, now_us);
        else
            router_list_unreachable(&list, list.current, now_us);
        (void)router_list_tick(&list, now_us);
        CHECK(list.count <= ROUTERS_MAX && (list.mtu == 0 || list.mtu >= 1280));
        CHECK(list.count > 0 ? router_list_expire_us(&list) > now_us
                             : list.current == 0 && list.solicit_us != UINT64_MAX);
    }
    return 0;
}

/* The input is a value of priority-subnets, and also the name of a peer. If its first byte is odd,
 * the others select words, which random input would rarely form. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "priority_subnets.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void list_check(const char *list)
{
    char err[CONFIG_ERROR_SIZE] = "", *longer;
    bool valid = priority_subnets_validate(list, err);
    CHECK(valid == (err[0] == '\0'));
    CHECK(!priority_subnets_include(list, NULL) || strcasestr(list, "unix"));
    CHECK(!priority_subnets_include("0.0.0.0/0", list) || !priority_subnets_include("::/0", list));
    /* No word hides a later one, and a further word includes no other peer. */
    CHECK(asprintf(&longer, "%s,192.0.2.1", list) > 0);
    CHECK(priority_subnets_include(longer, "192.0.2.1:1"));
    CHECK(priority_subnets_include(longer, "10.0.0.1:1") ==
          priority_subnets_include(list, "10.0.0.1:1"));
    free(longer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const words[] = {" ", ",", "10.0.0.1", "fd00::", "/8", "/128",
                                        "0", "[", "]:1",      ":1",     "%",  "unix"};
    char *list = calloc(size + 1, 8);
    CHECK(list);
    if (size > 0 && data[0] % 2 == 0)
        memcpy(list, data + 1, size - 1);
    for (size_t i = 1; i < size && data[0] % 2 == 1 && i <= data[0]; i++)
        strcat(list, words[data[i] % count_of(words)]);
    list_check(list);
    free(list);
    return 0;
}

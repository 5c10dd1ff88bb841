/* Any text is either rejected or yields a list whose indexes and slot counts are consistent. */
#include "check.h"
#include "node_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct node_list list;
    if (!node_list_parse(&list, size ? (const char *)data : "", size))
        return 0;
    CHECK(list.myself < list.count && list.open_slot <= SLOTS);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (list.owners[slot] == NODE_NONE)
            continue;
        CHECK(list.owners[slot] < list.count);
        list.nodes[list.owners[slot]].slots--;
    }
    for (unsigned i = 0; i < list.count; i++)
        CHECK(list.nodes[i].slots == 0 && node_list_find(&list, list.nodes[i].id) <= i);
    node_list_free(&list);
    return 0;
}

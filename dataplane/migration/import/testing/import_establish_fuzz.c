/* The arguments of ESTABLISH, separated by spaces. An accepted request must survive the round trip
 * through the auxiliary field of an RDB file. The input is also parsed as such a field. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "import_establish.h"

#define WORDS_MAX 64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void round_trip(const struct import_request *request)
{
    struct slot_move *written = NULL, *read = NULL;
    CHECK(hash_slot_set_ranges(&request->slots) > 0);
    if (!slot_move_list_import(&written, slice_str(request->name)))
        return;
    written->slots = request->slots;
    char *text = slot_move_aux(written);
    if (slot_move_list_aux(&read, slice_str(text))) {
        CHECK(read && memcmp(&read->slots, &request->slots, sizeof(read->slots)) == 0);
        CHECK(slice_equal(slice_from(read->text, read->len), slice_str(request->name)));
    }
    free(text);
    slot_move_list_free(read);
    slot_move_list_free(written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice words[WORDS_MAX];
    struct import_request request;
    struct slot_move *list = NULL;
    uint32_t count = 0;
    for (size_t start = 0, at = 0; size > 0 && at <= size && count < WORDS_MAX; at++) {
        if (at == size || data[at] == ' ') {
            words[count++] = slice_from(data + start, at - start);
            start = at + 1;
        }
    }
    if (!import_establish_parse(words, count, &request))
        round_trip(&request);
    (void)slot_move_list_aux(&list, slice_from(data, size));
    slot_move_list_free(list);
    return 0;
}

/* Only a complete text with the expected subject yields an incarnation. */
#include <string.h>
#include "check.h"
#include "incarnation_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    static const char end[] = " node aof\n";
    const size_t end_len = sizeof(end) - 1;
    uint64_t created_s;
    if (incarnation_text_parse(slice_from(data, len), "node aof", &created_s) != 0)
        CHECK(len > end_len && memcmp(data + len - end_len, end, end_len) == 0);
    return 0;
}

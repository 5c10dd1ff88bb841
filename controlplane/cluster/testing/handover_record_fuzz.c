/* A handover record that parses is printed in a form that parses to the same record. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "nodes_conf.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct handover_record record, again;
    struct text text = {0};
    if (!handover_record_parse(slice_from(data, len), &record))
        return 0;
    handover_record_print(&text, &record);
    CHECK(handover_record_parse(slice_from(text.data, text.len), &again));
    CHECK(memcmp(&record, &again, sizeof(record)) == 0);
    free(text.data);
    return 0;
}

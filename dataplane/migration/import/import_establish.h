/* Parses the arguments of CLUSTER SYNCSLOTS ESTABLISH. Pure. */
#pragma once
#include "import_mail.h"
#include "slot_moves.h"

struct import_request {
    char source[IMPORT_ID_SIZE], name[IMPORT_ID_SIZE];
    struct hash_slot_set slots;
};

/* words: SOURCE id, NAME name and SLOTSRANGE first last [first last ...], in any order. Returns
 * NULL, or the error reply. The ID and the name consist of 40 letters and digits. */
const char *import_establish_parse(const struct slice *words, uint32_t count,
                                   struct import_request *request);

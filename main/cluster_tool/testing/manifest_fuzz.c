/* An accepted manifest assigns each slot to exactly one file of its own directory, unless it omits
 * the slot. */
#include <stdlib.h>
#include <string.h>
#include "backup_files.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_file *files = NULL;
    char *text = text_copy(data, size);
    bool omits = strstr(text, BACKUP_MANIFEST_OMITTED) != NULL;
    bool valid = backup_manifest_parse(text, "d", &files) == NULL;
    for (unsigned slot = 0; valid && slot < SLOTS; slot++) {
        unsigned count = 0;
        for (const struct backup_file *f = files; f; f = f->next) {
            CHECK(strrchr(f->path, '/') == f->path + 1);
            count += hash_slot_set_has(&f->slots, slot);
        }
        CHECK(count == 1 || (count == 0 && omits));
    }
    backup_files_free(files);
    free(text);
    return 0;
}

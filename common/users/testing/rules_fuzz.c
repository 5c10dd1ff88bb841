/* Fuzzes newline-separated ACL rules. Accepted rules must round-trip through their printed form;
 * rejected rules must give an error text and leak nothing. */
#include <stdlib.h>
#include "test_commands.h"

#define FUZZ_WORDS_MAX 24

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint32_t words_split(const uint8_t *data, size_t size, char separator,
                            struct slice words[FUZZ_WORDS_MAX * 8])
{
    uint32_t count = 0;
    while (count < FUZZ_WORDS_MAX * 8) {
        const uint8_t *end = size > 0 ? memchr(data, separator, size) : NULL;
        size_t len = end ? (size_t)(end - data) : size;
        words[count++] = slice_from(data, len);
        if (!end)
            return count;
        data += len + 1;
        size -= len + 1;
    }
    return 0;
}

static void databases_check(const struct rules_selector *one, const struct rules_selector *other)
{
    bool all = true;
    for (uint32_t database = 0; database < 16; database++) {
        bool allowed = selector_allows_database(one, database);
        all &= allowed;
        CHECK(allowed == selector_allows_database(other, database));
        CHECK(all == selector_allows_all_databases(one, database + 1));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice words[FUZZ_WORDS_MAX * 8];
    struct rules_place place;
    rules_commands_set(test_commands, count_of(test_commands));
    struct rules *rules = rules_edit(NULL, size % 2);
    uint32_t count = words_split(data, size, '\n', words);
    enum rules_error fault = rules_set(rules, words, count, &place);
    if (fault == RULES_OK) {
        const char *text = rules->text;
        struct rules *again = rules_edit(NULL, false);
        count = words_split((const uint8_t *)text, strlen(text), ' ', words);
        if (count > 0) {
            CHECK(rules_set(again, words, count, &place) == RULES_OK);
            CHECK(strcmp(text, again->text) == 0);
            CHECK(rules->everything == again->everything);
            CHECK(memcmp(&rules->limits, &again->limits, sizeof(rules->limits)) == 0);
            CHECK(rules->selector_count == again->selector_count);
            for (uint32_t i = 0; i < rules->selector_count; i++)
                databases_check(&rules->selectors[i], &again->selectors[i]);
        }
        rules_free(again);
    } else {
        CHECK(place.at < count);
        CHECK(rules_error_text(fault)[0] != '\0');
    }
    rules_free(rules);
    return 0;
}

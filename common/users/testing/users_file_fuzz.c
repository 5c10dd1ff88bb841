/* Fuzzes an aclfile, which must load entirely or not at all. Accepted users must round-trip through
 * both the file and the configuration format; errors must give a location and contain no
 * password. */
#include <stdlib.h>
#include "qsbr.h"
#include "test_commands.h"
#include "users_file.h"

#define SECRET_MIN 8 /* shorter passwords may occur in an error by chance */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void begin(void)
{
    static bool begun;
    if (begun)
        return;
    begun = true;
    rules_commands_set(test_commands, count_of(test_commands));
    qsbr_register();
    users_publish(users_draft());
}

static unsigned count_in(struct slice text, struct slice part)
{
    unsigned count = 0;
    for (const uint8_t *at; (at = memmem(text.data, text.len, part.data, part.len)); count++) {
        size_t skip = (size_t)(at - text.data) + 1;
        text = slice_from(text.data + skip, text.len - skip);
    }
    return count;
}

/* A password that also occurs elsewhere in the text may legitimately appear in the error. */
static void check_no_password(struct slice text, const char *err)
{
    size_t len;
    for (size_t at = 0; at < text.len; at += len + 1) {
        const uint8_t *word = text.data + at;
        for (len = 0; at + len < text.len && !strchr(" \t\r\n", word[len]); len++)
            continue;
        struct slice secret = slice_from(word + 1, len > 0 ? len - 1 : 0);
        bool begins = at == 0 || strchr(" \t\r\n", word[-1]);
        if (!begins || secret.len < SECRET_MIN || !rules_word_is_secret(slice_from(word, len)))
            continue;
        CHECK(!memmem(err, strlen(err), secret.data, secret.len) || count_in(text, secret) > 1);
    }
}

static char *printed(void)
{
    return users_print(users_get());
}

/* Checks that printing and reloading all users leaves them unchanged. */
static void check_again(bool as_words)
{
    char err[USERS_ERROR_SIZE], *before = printed();
    struct users_file file;
    if (as_words) {
        char *words = users_print_words(users_get(), slice_str(""));
        CHECK(users_file_read_words(words, false, &file, err));
        free(words);
    } else {
        CHECK(users_file_read(slice_str(before), "again", false, &file, err));
    }
    users_file_apply(&file, slice_str(""));
    char *after = printed();
    CHECK(strcmp(before, after) == 0);
    free(after);
    free(before);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_from(data, size);
    char err[USERS_ERROR_SIZE];
    struct users_file file;
    begin();
    if (users_file_read(text, "fuzz", size % 2, &file, err)) {
        CHECK(err[0] == '\0');
        users_file_apply(&file, slice_str(""));
        check_again(false);
        check_again(true);
    } else {
        CHECK(file.count == 0);
        CHECK(strncmp(err, "fuzz:", 5) == 0);
        check_no_password(text, err);
    }
    qsbr_quiescent();
    return 0;
}

#include "doctor_arguments.h"
#include <stdio.h>
#include <string.h>

#define KEY_MAX 64
#define KEY_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"

/* Searches the executable for word followed by a NUL. The linker may have merged the string into
 * the tail of a longer one. */
static bool program_has(const struct doctor_program *program, const char *word, size_t len)
{
    char wanted[KEY_MAX];
    if (len >= sizeof(wanted))
        return false;
    memcpy(wanted, word, len);
    wanted[len] = '\0';
    return memmem(program->image, program->size, wanted, len + 1) != NULL;
}

/* Writes the argument names, separated by spaces. Drivers declare "a=<0|1> b=<int>", some of them
 * without the space: "a=1b=<string>". */
static void keys_write(const char *arguments, char *keys, size_t size)
{
    size_t used = 0;
    keys[0] = '\0';
    for (const char *end = arguments; (end = strchr(end, '=')) != NULL; end++) {
        const char *key = end;
        while (key > arguments && strchr(KEY_LETTERS, key[-1]) != NULL)
            key--;
        key += strspn(key, "0123456789-");
        if (key >= end || (size_t)(end - key) + 2 > size - used)
            continue;
        used += (size_t)snprintf(keys + used, size - used, "%s%.*s", used == 0 ? "" : " ",
                                 (int)(end - key), key);
    }
}

size_t doctor_argument_len(const char *arguments)
{
    size_t len = strcspn(arguments, ",[");
    while (arguments[len] == '[') {
        len += strcspn(arguments + len, "]");
        len += strcspn(arguments + len, ",[");
    }
    return len;
}

bool doctor_arguments_known(const struct doctor_program *program,
                            const struct doctor_driver *driver, const char *arguments, char *why,
                            size_t size)
{
    char keys[sizeof(driver->arguments)];
    why[0] = '\0';
    if (!doctor_program_has_drivers(program))
        return true;
    for (const char *at = arguments; *at != '\0'; at += at[0] == ',') {
        size_t len = strcspn(at, "=,");
        if (!program_has(program, at, len)) {
            keys_write(driver->arguments, keys, sizeof(keys));
            snprintf(why, size, "unknown DPDK driver argument %.*s%s%s%s%s", (int)len, at,
                     keys[0] == '\0' ? "" : "; ", keys[0] == '\0' ? "" : driver->name,
                     keys[0] == '\0' ? "" : " accepts: ", keys);
            return false;
        }
        at += doctor_argument_len(at);
    }
    return true;
}

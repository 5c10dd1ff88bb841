/* Hashes all bytes of long Lua strings.
 *
 * Lua keeps one copy of each string, in a hash table. Version 5.1 hashes at most 32 bytes of a
 * string, so values that differ only elsewhere share one chain, and reading n of them takes n * n /
 * 2 comparisons. Its API offers no way around that. The linker therefore sends Lua's calls of
 * luaS_newlstr() here (meson.build). Lua still allocates and frees every string; this file only
 * looks long ones up, and moves a new one to the chain of its full hash.
 *
 * Owner: the thread of the state. */
#include <lua.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "lua_layout.h"

/* Lua hashes every byte of shorter strings itself. */
#define LONG_STRING_BYTES 32

struct layout_string *__real_luaS_newlstr(struct layout_thread *thread, const char *bytes,
                                          size_t len);
struct layout_string *__wrap_luaS_newlstr(struct layout_thread *thread, const char *bytes,
                                          size_t len);

static struct layout_string **chain_of(const struct layout_shared *shared, uint32_t hash)
{
    return &shared->chains[hash & (shared->size - 1)];
}

static void move_to_chain(struct layout_shared *shared, struct layout_string *string, uint32_t hash)
{
    struct layout_string **link = chain_of(shared, string->hash);
    while (*link != string)
        link = &(*link)->next;
    *link = string->next;
    string->hash = hash;
    string->next = *chain_of(shared, hash);
    *chain_of(shared, hash) = string;
}

/* The hash has no secret seed: pairs() must visit a table in the same order on every node. */
static struct layout_string *intern_long(struct layout_thread *thread, const char *bytes,
                                         size_t len)
{
    struct layout_shared *shared = thread->shared;
    uint32_t hash = (uint32_t)XXH3_64bits(bytes, len);
    struct layout_string *string = *chain_of(shared, hash);
    while (string &&
           (string->hash != hash || string->len != len || memcmp(string->bytes, bytes, len) != 0))
        string = string->next;
    if (!string) {
        string = __real_luaS_newlstr(thread, bytes, len); /* may raise a memory error */
        move_to_chain(shared, string, hash);
    }
    /* Revives a dead string that the collector has not swept yet. */
    bool is_garbage = string->color & LAYOUT_WHITES & ~shared->live_white;
    if (is_garbage)
        string->color ^= LAYOUT_WHITES;
    return string;
}

__attribute__((used)) struct layout_string *__wrap_luaS_newlstr(struct layout_thread *thread,
                                                                const char *bytes, size_t len)
{
    return len < LONG_STRING_BYTES ? __real_luaS_newlstr(thread, bytes, len)
                                   : intern_long(thread, bytes, len);
}

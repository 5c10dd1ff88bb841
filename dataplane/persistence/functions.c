#include "functions.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include "rdb_format.h"
#include "rdb_write.h"
#include "upcalls.h"

struct slice function_library_name(const struct function_library *library)
{
    return library->header.name;
}

static void drop(struct function_set *set, struct slice name)
{
    struct function_library *library = function_set_find(set, name);
    if (library)
        function_set_remove(set, library);
}

/* Appends the library and drops any library of the same name. */
static void put(struct function_set *set, struct function_library *library)
{
    drop(set, function_library_name(library));
    function_set_add(set, library);
}

static bool fail(int error)
{
    errno = error;
    return false;
}

bool functions_read(struct slice dump, struct function_library **first)
{
    static const char head[] = "REDIS0010", end[] = "\xff\0\0\0\0\0\0\0"; /* no checksum */
    enum { HEAD = sizeof(head) - 1, END = sizeof(end), FOOTER = 10 };
    const struct rdb_load_options options = {0};
    if (dump.len < FOOTER)
        return fail(EINVAL);
    size_t len = dump.len - FOOTER;
    uint8_t *file = malloc(HEAD + len + END);
    if (!file)
        return fail(ENOMEM);
    memcpy(file, head, HEAD);
    memcpy(file + HEAD, dump.data, len);
    memcpy(file + HEAD + len, end, END);
    struct rdb_load l;
    struct slice in = slice_from(file, HEAD + len + END);
    rdb_load_init(&l, &options);
    bool good = rdb_load_step(&l, &in, true) == RDB_LOAD_DONE && l.info.keys == 0;
    if (good) {
        *first = l.info.functions;
        l.info.functions = NULL;
    }
    int error = l.no_memory ? ENOMEM : EINVAL;
    rdb_load_fini(&l);
    free(file);
    return good || fail(error);
}

static void put_all(struct function_set *set, struct function_library *incoming, bool replace_all)
{
    if (replace_all)
        function_set_clear(set);
    while (incoming) {
        struct function_library *next = incoming->next;
        put(set, incoming);
        incoming = next;
    }
}

static bool load(struct function_set *set, struct slice code)
{
    struct function_library *library = function_library_new(code);
    if (!library)
        return fail(ENOMEM);
    put(set, library);
    return true;
}

static bool restore(struct function_set *set, struct slice dump, bool replace_all)
{
    struct function_library *incoming;
    if (!functions_read(dump, &incoming))
        return false;
    put_all(set, incoming, replace_all);
    return true;
}

/* The primary has already validated the command. */
bool functions_apply(struct function_set *set, const struct slice *argv, uint32_t argc)
{
    if (argc >= 3 && slice_equal_word(argv[1], "load") && argv[argc - 1].len > 0) {
        return load(set, argv[argc - 1]);
    } else if (argc == 3 && slice_equal_word(argv[1], "delete")) {
        drop(set, argv[2]);
    } else if (argc >= 2 && slice_equal_word(argv[1], "flush")) {
        function_set_clear(set);
    } else if (argc >= 3 && slice_equal_word(argv[1], "restore")) {
        return restore(set, argv[2], argc > 3 && slice_equal_word(argv[3], "flush"));
    } else {
        return fail(EINVAL);
    }
    return true;
}

/* ---- the node's libraries ---- */

static void changed(struct persistence_node *p)
{
    atomic_fetch_add_explicit(&p->functions_generation, 1, memory_order_release);
}

bool functions_apply_node(struct persistence_node *p, const struct slice *argv, uint32_t argc)
{
    pthread_mutex_lock(&p->functions_lock);
    uint64_t additions = p->functions.additions;
    bool done = functions_apply(&p->functions, argv, argc);
    int error = errno;
    changed(p);
    pthread_mutex_unlock(&p->functions_lock);
    if (upcalls.functions_inspect)
        upcalls.functions_inspect(function_set_newer(&p->functions, additions), true);
    return done || fail(error);
}

void functions_put(struct persistence_node *p, struct function_library *incoming, bool replace_all)
{
    pthread_mutex_lock(&p->functions_lock);
    put_all(&p->functions, incoming, replace_all);
    changed(p);
    pthread_mutex_unlock(&p->functions_lock);
}

void functions_replace(struct persistence_node *p, struct function_library *first)
{
    pthread_mutex_lock(&p->functions_lock);
    function_set_clear(&p->functions);
    for (struct function_library *next; first; first = next) {
        next = first->next;
        function_set_add(&p->functions, first);
    }
    changed(p);
    pthread_mutex_unlock(&p->functions_lock);
}

uint64_t functions_generation(const struct persistence_node *p)
{
    return atomic_load_explicit(&p->functions_generation, memory_order_acquire);
}

bool functions_use_newer(struct persistence_node *p, uint64_t additions,
                         struct functions_used *used)
{
    uint32_t count = 0;
    pthread_mutex_lock(&p->functions_lock);
    struct function_library *first = function_set_newer(&p->functions, additions);
    for (const struct function_library *f = first; f; f = f->next)
        count++;
    *used = (struct functions_used){.generation = functions_generation(p)};
    used->libraries = calloc(count + 1, sizeof(struct function_library *));
    for (struct function_library *f = first; f && used->libraries; f = f->next) {
        atomic_fetch_add_explicit(&f->users, 1, memory_order_relaxed);
        // NOLINTNEXTLINE(*ArrayBound): the lock has kept the list at count libraries
        used->libraries[used->count++] = f;
    }
    pthread_mutex_unlock(&p->functions_lock);
    return used->libraries != NULL;
}

bool functions_use(struct persistence_node *p, struct functions_used *used)
{
    return functions_use_newer(p, 0, used);
}

void functions_unuse(struct functions_used *used)
{
    for (uint32_t i = 0; i < used->count; i++)
        function_library_release(used->libraries[i]);
    free(used->libraries);
}

bool functions_removals(struct persistence_node *p, uint64_t *seen,
                        struct functions_removed *removed)
{
    const struct function_set *set = &p->functions;
    pthread_mutex_lock(&p->functions_lock);
    bool complete = set->removals - *seen <= FUNCTION_REMOVALS_KEPT;
    removed->count = 0;
    for (uint64_t i = *seen; complete && i < set->removals; i++)
        removed->hashes[removed->count++] = set->removed_hashes[i % FUNCTION_REMOVALS_KEPT];
    *seen = set->removals;
    pthread_mutex_unlock(&p->functions_lock);
    return complete;
}

bool functions_have(struct persistence_node *p, const struct function_library *like)
{
    pthread_mutex_lock(&p->functions_lock);
    const struct function_library *f = function_set_find(&p->functions, like->header.name);
    bool same = f && slice_equal(slice_from(f->code, f->len), slice_from(like->code, like->len));
    pthread_mutex_unlock(&p->functions_lock);
    return same;
}

static const struct function_info *functions_of(const struct function_library *library)
{
    return atomic_load_explicit(&library->functions, memory_order_acquire);
}

void function_library_set_info(struct function_library *library, struct function_info *info)
{
    struct function_info *none = NULL;
    atomic_store_explicit(&library->looked, true, memory_order_relaxed);
    if (!atomic_compare_exchange_strong_explicit(&library->functions, &none, info,
                                                 memory_order_release, memory_order_relaxed))
        function_info_free(info);
}

bool functions_flags(struct persistence_node *p, uint64_t additions, struct slice name,
                     uint32_t *flags)
{
    bool found = false;
    pthread_mutex_lock(&p->functions_lock);
    const struct function_library *l = function_set_newer(&p->functions, additions);
    for (; l && !found; l = l->next)
        for (const struct function_info *f = functions_of(l); f && !found; f = f->next) {
            found = slice_equal_word(name, f->name);
            *flags = f->flags;
        }
    pthread_mutex_unlock(&p->functions_lock);
    return found;
}

struct functions_size functions_size(struct persistence_node *p)
{
    struct functions_size size = {0};
    pthread_mutex_lock(&p->functions_lock);
    for (const struct function_library *f = p->functions.first; f; f = f->next) {
        size.libraries++;
        size.bytes += sizeof(*f) + f->len;
        for (const struct function_info *info = functions_of(f); info; info = info->next)
            size.functions++;
    }
    pthread_mutex_unlock(&p->functions_lock);
    return size;
}

void functions_part(struct persistence_node *p, struct outbuf *out)
{
    struct rdb_writer w = {.out = out};
    pthread_mutex_lock(&p->functions_lock);
    for (const struct function_library *f = p->functions.first; f; f = f->next) {
        rdb_write_byte(&w, RDB_FUNCTION);
        rdb_write_length(&w, f->len);
        outbuf_append(out, f->code, f->len);
    }
    pthread_mutex_unlock(&p->functions_lock);
}

void functions_file(struct persistence_node *p, struct outbuf *out)
{
    static const char end[] = "\xff\0\0\0\0\0\0\0"; /* no checksum */
    outbuf_append(out, "REDIS0010", 9);
    functions_part(p, out);
    outbuf_append(out, end, sizeof(end));
}

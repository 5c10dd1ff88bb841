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

static void drop(struct function_library **first, struct slice name)
{
    for (struct function_library **at = first; *at; at = &(*at)->next) {
        struct function_library *library = *at;
        if (!slice_equal(function_library_name(library), name))
            continue;
        *at = library->next;
        function_library_release(library);
        return;
    }
}

/* Appends the library and drops any library of the same name. */
static void put(struct function_library **first, struct function_library *library)
{
    drop(first, function_library_name(library));
    library->next = NULL;
    while (*first)
        first = &(*first)->next;
    *first = library;
}

static void flush(struct function_library **first)
{
    function_libraries_free(*first);
    *first = NULL;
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

static void put_all(struct function_library **first, struct function_library *incoming,
                    bool replace_all)
{
    if (replace_all)
        flush(first);
    while (incoming) {
        struct function_library *next = incoming->next;
        put(first, incoming);
        incoming = next;
    }
}

static bool load(struct function_library **first, struct slice code)
{
    struct function_library *library = function_library_new(code);
    if (!library)
        return fail(ENOMEM);
    put(first, library);
    return true;
}

static bool restore(struct function_library **first, struct slice dump, bool replace_all)
{
    struct function_library *incoming;
    if (!functions_read(dump, &incoming))
        return false;
    put_all(first, incoming, replace_all);
    return true;
}

/* The primary has already validated the command. */
bool functions_apply(struct function_library **first, const struct slice *argv, uint32_t argc)
{
    if (argc >= 3 && slice_equal_word(argv[1], "load") && argv[argc - 1].len > 0) {
        return load(first, argv[argc - 1]);
    } else if (argc == 3 && slice_equal_word(argv[1], "delete")) {
        drop(first, argv[2]);
    } else if (argc >= 2 && slice_equal_word(argv[1], "flush")) {
        flush(first);
    } else if (argc >= 3 && slice_equal_word(argv[1], "restore")) {
        return restore(first, argv[2], argc > 3 && slice_equal_word(argv[3], "flush"));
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
    bool done = functions_apply(&p->functions, argv, argc);
    int error = errno;
    changed(p);
    pthread_mutex_unlock(&p->functions_lock);
    if (upcalls.functions_inspect)
        upcalls.functions_inspect(p->functions, true);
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
    struct function_library *old = p->functions;
    p->functions = first;
    changed(p);
    pthread_mutex_unlock(&p->functions_lock);
    function_libraries_free(old);
}

uint64_t functions_generation(const struct persistence_node *p)
{
    return atomic_load_explicit(&p->functions_generation, memory_order_acquire);
}

bool functions_use(struct persistence_node *p, struct functions_used *used)
{
    uint32_t count = 0;
    pthread_mutex_lock(&p->functions_lock);
    for (const struct function_library *f = p->functions; f; f = f->next)
        count++;
    *used = (struct functions_used){.generation = functions_generation(p)};
    used->libraries = calloc(count + 1, sizeof(struct function_library *));
    for (struct function_library *f = p->functions; f && used->libraries; f = f->next) {
        atomic_fetch_add_explicit(&f->users, 1, memory_order_relaxed);
        used->libraries[used->count++] = f;
    }
    pthread_mutex_unlock(&p->functions_lock);
    return used->libraries != NULL;
}

void functions_unuse(struct functions_used *used)
{
    for (uint32_t i = 0; i < used->count; i++)
        function_library_release(used->libraries[i]);
    free(used->libraries);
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

bool functions_flags(struct persistence_node *p, struct slice name, uint32_t *flags)
{
    bool found = false;
    pthread_mutex_lock(&p->functions_lock);
    for (const struct function_library *l = p->functions; l && !found; l = l->next)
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
    for (const struct function_library *f = p->functions; f; f = f->next) {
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
    for (const struct function_library *f = p->functions; f; f = f->next) {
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

#include "function_set.h"
#include "keyhash.h"
#include "rdb_load.h"
#include "reserve.h"

struct function_library *function_set_find(const struct function_set *set, struct slice name)
{
    for (struct chain_node *n = chain_first(&set->by_name, key_hash(name)); n; n = chain_next(n)) {
        struct function_library *library = container_from(n, struct function_library, by_name);
        if (slice_equal(library->header.name, name))
            return library;
    }
    return nullptr;
}

struct function_library *function_set_newer(const struct function_set *set, uint64_t additions)
{
    struct function_library *newer = nullptr;
    for (struct function_library *l = set->last; l && l->number > additions; l = l->previous)
        newer = l;
    return newer;
}

void function_set_add(struct function_set *set, struct function_library *library)
{
    library->by_name.hash = key_hash(library->header.name);
    MUST(chain_table_add(&set->by_name, &library->by_name));
    library->number = ++set->additions;
    library->previous = set->last;
    library->next = nullptr;
    *(set->last ? &set->last->next : &set->first) = library;
    set->last = library;
}

void function_set_remove(struct function_set *set, struct function_library *library)
{
    chain_table_remove(&set->by_name, &library->by_name);
    *(library->previous ? &library->previous->next : &set->first) = library->next;
    *(library->next ? &library->next->previous : &set->last) = library->previous;
    set->removed_hashes[set->removals++ % FUNCTION_REMOVALS_KEPT] = library->by_name.hash;
    atomic_store_explicit(&library->removed, true, memory_order_relaxed);
    function_library_release(library);
}

void function_set_clear(struct function_set *set)
{
    while (set->first)
        function_set_remove(set, set->first);
}

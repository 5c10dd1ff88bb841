#include "script_library_list.h"
#include "functions.h"
#include "keyhash.h"
#include "reserve.h"
#include "script_libraries.h"

void script_library_list_add(struct script_library_list *list, struct script_library *library)
{
    library->by_name.hash = key_hash(function_library_name(library->source));
    MUST(chain_table_add(&list->by_name, &library->by_name));
    library->previous = list->last;
    library->next = nullptr;
    *(list->last ? &list->last->next : &list->first) = library;
    list->last = library;
}

void script_library_list_remove(struct script_library_list *list, struct script_library *library)
{
    chain_table_remove(&list->by_name, &library->by_name);
    *(library->previous ? &library->previous->next : &list->first) = library->next;
    *(library->next ? &library->next->previous : &list->last) = library->previous;
}

struct script_library *script_library_list_take(struct script_library_list *list)
{
    struct script_library *library = list->first;
    if (library)
        script_library_list_remove(list, library);
    return library;
}

struct script_library *script_library_list_find(const struct script_library_list *list,
                                                struct slice name)
{
    for (struct chain_node *n = chain_first(&list->by_name, key_hash(name)); n; n = chain_next(n)) {
        struct script_library *library = container_from(n, struct script_library, by_name);
        if (slice_equal(function_library_name(library->source), name))
            return library;
    }
    return nullptr;
}

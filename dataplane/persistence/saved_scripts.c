#include "saved_scripts.h"
#include <stdlib.h>
#include <string.h>

bool saved_scripts_add(struct saved_script **list, struct slice text)
{
    struct saved_script *script = malloc(sizeof(*script) + text.len);
    if (!script)
        return false;
    *script = (struct saved_script){.next = *list, .len = text.len};
    if (text.len > 0)
        memcpy(script->text, text.data, text.len);
    *list = script;
    return true;
}

void saved_scripts_free(struct saved_script *list)
{
    for (struct saved_script *next; list; list = next) {
        next = list->next;
        free(list);
    }
}

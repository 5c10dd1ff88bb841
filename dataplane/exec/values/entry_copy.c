#include "entry_copy.h"
#include "aggregate.h"
#include "bigstr.h"
#include "object.h"

struct entry *call_string_copy(struct call *c, const struct key *key, const struct entry *e)
{
    struct bigstr *b = entry_big(e);
    if (!b)
        return ks_entry_string_as(c->ks, key, entry_string(e), entry_expiry_ms(e),
                                  entry_encoding(e));
    struct entry *copy = ks_entry_big(c->ks, key, bigstr_get(b), entry_expiry_ms(e));
    if (!copy)
        bigstr_put(b);
    return copy;
}

static struct entry *object_copy_under(struct call *c, const struct key *key, const struct entry *e)
{
    struct pace pace = call_pacer(c);
    void *object = object_copy(entry_type(e), entry_object(e), &pace);
    if (!object)
        return NULL;
    struct entry *copy = object_entry_new(c->ks, key, entry_type(e), &object, entry_expiry_ms(e));
    if (!copy)
        call_object_free(c, entry_type(e), object);
    return copy;
}

struct entry *call_entry_copy(struct call *c, const struct key *key, const struct entry *e)
{
    return entry_type(e) == OBJ_STRING ? call_string_copy(c, key, e) : object_copy_under(c, key, e);
}

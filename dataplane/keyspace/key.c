#include "hot.h"
#include "keyspace.h"

hot_flatten struct key key_in(struct ks_database in, struct slice name)
{
    struct key_place place = key_place(name);
    return (struct key){
        .name = name, .hash = place.hash, .slot = (uint16_t)(in.first + (place.slot & in.mask))};
}

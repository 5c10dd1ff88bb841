/* What the data types call before they change a value that has frozen views (frozen.h).
 *
 * The views of a value share a spinlock, which is taken after any slot lock. Their owners read the
 * live value only under it. A writer first saves the old state of the part that it changes, after
 * which no view reads that part. It holds the lock during the change only if it also changes a
 * structure that views traverse: a dict, a B+ tree or an ordered map. No fiber yields under it. */
#pragma once
#include "dict.h"
#include "entry.h"
#include "frozen_mark.h"
#include "ordered_map.h"
#include "xstream_node.h"

/* For struct object_type. The first is for hashes and sets. */
extern const struct frozen_ops frozen_table_ops, frozen_list_ops, frozen_stream_ops;

void frozen_lock(const struct frozen_mark *mark);
void frozen_unlock(const struct frozen_mark *mark);

/* Returns true if the value has a view. Such a value must not be moved in memory. */
bool frozen_has_view(enum obj_type type, const void *object);
/* Call before freeing a value. Returns true if it has views, the last of which will free it. */
bool frozen_adopt(enum obj_type type, const void *object);

/* ---- hashes and sets ---- */

enum frozen_change {
    FROZEN_PUT,    /* the element is added or replaced */
    FROZEN_UPDATE, /* it is changed if it exists */
    FROZEN_REMOVE,
};
/* Takes the lock and saves the element. The caller unlocks after the change. */
void frozen_element_begin(const struct frozen_mark *mark, struct slice name,
                          enum frozen_change change);

/* dict_store() and dict_delete() for the dict of a hash or set that has views. */
enum dict_result frozen_dict_store(struct dict *d, const struct dict_item *item);
bool frozen_dict_delete(struct dict *d, struct slice key);

/* ---- lists ---- */

struct quicklist_node;
struct frozen_item frozen_list_item(const struct quicklist_node *n);
enum frozen_node_change {
    FROZEN_NODE_ADD,
    FROZEN_NODE_LINK, /* only its pointer to the next node changes */
    FROZEN_NODE_DATA,
    FROZEN_NODE_FREE, /* a view may take over n->data, which is then set to NULL */
};
void frozen_list_save(const struct frozen_mark *mark, struct quicklist_node *n,
                      enum frozen_node_change change);

/* ---- streams ---- */

struct idmp_producer;
struct xstream_consumer;
struct xstream_group;
struct xstream_nack;

/* Saves a node before it is changed or removed. lp is NULL for a node that is being added. */
void frozen_stream_save(const struct frozen_mark *mark, struct xstream_id id, const uint8_t *lp);

/* These save a part before any of its fields is changed, and before it is removed. */
void frozen_group_save(const struct frozen_mark *mark, const struct xstream_group *g);
void frozen_consumer_save(const struct frozen_mark *mark, const struct xstream_group *g,
                          const struct xstream_consumer *consumer);
void frozen_nack_save(const struct frozen_mark *mark, const struct xstream_group *g,
                      struct xstream_id id, const struct xstream_nack *nack);
void frozen_producer_save(const struct frozen_mark *mark, const struct idmp_producer *p);

/* Replace ordered_map_insert() and ordered_map_remove() for the maps of groups, consumers and
 * producers, and for a group's pending entries. mark may be NULL. */
enum ordered_result frozen_part_insert(const struct frozen_mark *mark, struct ordered_map *map,
                                       struct ordered_key key, void *part);
void *frozen_part_remove(const struct frozen_mark *mark, struct ordered_map *map,
                         struct ordered_key key);

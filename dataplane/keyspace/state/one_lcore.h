/* Lets the only lcore of a node omit the synchronisation between lcores: it takes slot locks and
 * updates entry clocks with plain stores, and reads without fences and slot versions.
 *
 * Owner: the lcore of the handle. */
#pragma once

struct ks;

/* Declares that no other thread will use this handle's keyspace while the handle exists, except
 * through the functions marked "Any thread". Call it before the handle is used. */
void ks_declare_alone(struct ks *ks);

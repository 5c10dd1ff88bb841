/* The files in dir in which a replica keeps its data before a full resync discards writes that the
 * primary lacks: discarded-1.rdb to discarded-3.rdb. Owner: the control thread. */
#pragma once
#include "primary_link.h"

/* Stores the name of the first file that does not exist, or else of the oldest one. */
void discarded_file_name(char name[DISCARDED_NAME_SIZE]);

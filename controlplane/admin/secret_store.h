/* The cluster secret that a node keeps in dir, from CLUSTER SETSECRET (ADR 64). The file has the
 * format of cluster-secret-file, and stands in for that directive while it is not set. No command
 * reads it back. */
#pragma once
#include "admin_mail.h"
#include "config.h"

/* Returns true if a node that starts in the working directory uses the stored file. */
bool secret_store_applies(const struct config *config);
/* Returns false, with the request's error set, if its secret is invalid or the node must not take
 * one. Control thread. */
bool secret_store_check(struct admin_request *request, const struct config *config,
                        bool knows_others);
/* Writes the checked secret durably, or sets the request's error. Blocks on disk I/O. */
void secret_store_write(struct admin_request *request);
/* After CONFIG SET dir: copies the stored secret into the working directory, unless that has one.
 * Returns false and sets errno on failure. Blocks on disk I/O. */
[[nodiscard]] bool secret_store_follow(const struct config *before);

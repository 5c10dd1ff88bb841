/* Restores a backup at startup: an RDB file in dir that is named dbfilename plus ".restore"
 * replaces the node's data, with or without appendonly.
 *
 * The backup is validated first. Then the current RDB file and AOF are moved aside, not deleted,
 * and the backup is renamed to dbfilename, from where the normal startup loads it. The rename comes
 * last, so a restore that a crash has interrupted is completed by the next start, and a completed
 * one is never repeated. Control thread, before the lcores run. */
#pragma once
#include <stddef.h>

struct config;

constexpr size_t BOOT_ERROR_SIZE = 1024;

/* Called repeatedly during the validation, so that the caller can extend its start timeout. */
typedef void (*boot_busy_fn)(unsigned long now_us, const char *status);

enum boot_restored { BOOT_NO_BACKUP, BOOT_RESTORED, BOOT_RESTORE_FAILED };

/* Logs the reason of a failure. */
[[nodiscard]] enum boot_restored boot_restore(const struct config *config, boot_busy_fn busy);
/* Moves the AOF and the RDB file aside in the same way, so that the next start has no data. The AOF
 * must be closed. Returns false with the cause in error. */
[[nodiscard]] bool boot_discard_damaged(const struct config *config, char error[BOOT_ERROR_SIZE]);

/* EAL makes a folder per process under its runtime directory, with capture-secondary also files of
 * hugepages, and leaves them there. Ours are removed when the process ends, and those of killed
 * processes when the next one starts. Control thread. */
#pragma once

/* The file prefix of a process that has none of its own is this and its process id. */
#define EAL_PREFIX "slotwire"

/* Returns true if EAL will not be able to create the process's runtime directory. For example, the
 * first ordinary user who runs any DPDK program owns /tmp/dpdk and closes it to all others. */
bool eal_folders_denied(void);
/* Removes the runtime folders of dead processes with such a prefix. After rte_eal_init. */
void eal_folders_sweep(void);
/* Removes a folder of plain files and sockets. */
void eal_folder_remove(const char *path);
/* Calls visit for each folder where a hugetlbfs is mounted (NULL: nothing); whether there is one.
 */
bool eal_hugetlbfs_each(void (*visit)(const char *folder, const char *prefix), const char *prefix);
/* Removes files of hugepages that no process holds, with such a prefix or this one ("": none), from
 * where a hugetlbfs is mounted: their pages are not free before. */
void eal_pages_sweep(const char *folder, const char *prefix);

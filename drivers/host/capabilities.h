/* Linux capabilities as bit masks. They belong to a thread and are inherited by the threads that it
 * creates, so a process must drop them before it starts its second thread. */
#pragma once
#include <linux/capability.h>
#include <stdint.h>

#define CAPABILITY(number) (UINT64_C(1) << (number))

/* Returns the calling thread's effective capabilities, or all bits if the kernel does not report
 * them. */
uint64_t capabilities_effective(void);
/* Returns true if the thread could create files in the directory without any capability. */
bool capabilities_needless_for_writing(const char *directory);
/* Permanently drops all capabilities outside `kept`. Returns false, with errno set, on failure. */
bool capabilities_keep(uint64_t kept);

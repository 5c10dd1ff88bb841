/* The constructors of the ConnectX drivers initialize libibverbs' fork protection in every process,
 * even on machines without such a NIC. libibverbs then opens an InfiniBand netlink socket, which
 * makes the kernel load modules. These wrappers skip the calls unless the machine has InfiniBand
 * support loaded. The linker substitutes them for libibverbs' functions (--wrap). */
#include <unistd.h>
#include <infiniband/verbs.h>

int __real_ibv_fork_init(void);
int __wrap_ibv_fork_init(void);
enum ibv_fork_status __real_ibv_is_fork_initialized(void);
enum ibv_fork_status __wrap_ibv_is_fork_initialized(void);

static bool has_infiniband(void)
{
    return access("/sys/class/infiniband", F_OK) == 0;
}

int __wrap_ibv_fork_init(void)
{
    return has_infiniband() ? __real_ibv_fork_init() : 0;
}

enum ibv_fork_status __wrap_ibv_is_fork_initialized(void)
{
    return has_infiniband() ? __real_ibv_is_fork_initialized() : IBV_FORK_UNNEEDED;
}

/* dpdk_bond.c already wraps rte_eth_link_get_nowait(), and a symbol can be wrapped only once. This
 * copy of it, which takes precedence over the library's, queries the mock instead of DPDK. */
#include "mock_nic.h"
#define __real_rte_eth_link_get_nowait mock_link_get
#include "dpdk_bond.c"

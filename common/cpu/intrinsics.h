/* Precompiled for the libraries that use DPDK. Its headers include all x86 intrinsics, which take
 * longer to parse than most files take to compile. No source file includes this header. */
#ifdef __x86_64__
#include <x86intrin.h>
#endif

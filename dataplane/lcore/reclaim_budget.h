/* The number of retired elements that an lcore frees in one loop iteration, in addition to those
 * that the iteration itself has retired. slice_bench.c measures how long that takes. */
#pragma once

#define RECLAIM_BUDGET 128

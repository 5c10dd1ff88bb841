/* Builds an eBPF program from instructions and labels. libbpf loads programs but has no assembler,
 * and programs in C would make every build need clang in addition to GCC (ADR 56). The functions
 * are named after the instructions of RFC 9669. Pure. */
#pragma once
#include <linux/bpf.h>
#include <stdint.h>

#define ASSEMBLER_INSTRUCTIONS_MAX 384
#define ASSEMBLER_LABELS_MAX 32

/* Zeroed at first. Exceeding a bound is a programming error. */
struct assembler {
    struct bpf_insn code[ASSEMBLER_INSTRUCTIONS_MAX];
    unsigned count;
    unsigned label_at[ASSEMBLER_LABELS_MAX];
};

enum bpf_register { R0, R1, R2, R3, R4, R5, R6, R7, R8, R9, FRAME_POINTER };

/* to = to OPERATION operand, in 64 bits. The operation is BPF_MOV, BPF_ADD, BPF_AND and so on. */
void asm_alu(struct assembler *a, int operation, enum bpf_register to, int32_t operand);
/* Converts the low 16 bits to network byte order, and clears the others. */
void asm_to_network16(struct assembler *a, enum bpf_register value);
void asm_move(struct assembler *a, enum bpf_register to, enum bpf_register from);
void asm_subtract(struct assembler *a, enum bpf_register to, enum bpf_register operand);
/* to = the address of the stack slot at this negative offset. */
void asm_stack_address(struct assembler *a, enum bpf_register to, int offset);
void asm_map(struct assembler *a, enum bpf_register to, int map_fd);

/* The size is BPF_B, BPF_H, BPF_W or BPF_DW. */
void asm_load(struct assembler *a, int size, enum bpf_register to, enum bpf_register base,
              int offset);
void asm_store(struct assembler *a, int size, enum bpf_register base, int offset,
               enum bpf_register from);
void asm_stack_store(struct assembler *a, int size, int offset, enum bpf_register from);
void asm_stack_set(struct assembler *a, int size, int offset, int32_t value);
/* Stores the IPv4 address in the register as ::ffff:a.b.c.d, at an offset that is a multiple of 8.
 * It writes the last word first. In the other order, the verifier sees a partial overwrite of a
 * spilled register. */
void asm_stack_store_ip4(struct assembler *a, int offset, enum bpf_register from);

/* Jumps forward to the label if `left CONDITION right`. The condition is BPF_JEQ and so on. */
void asm_jump_if(struct assembler *a, enum bpf_register left, int condition, int32_t right,
                 unsigned label);
void asm_jump(struct assembler *a, unsigned label);
void asm_label(struct assembler *a, unsigned label);
/* Calls a helper with the arguments in R1 to R5, which it destroys. The result is in R0. */
void asm_call(struct assembler *a, enum bpf_func_id helper);
/* Calls a helper with a map, and with the key at this offset of the stack. */
void asm_map_call(struct assembler *a, enum bpf_func_id helper, int map_fd, int key);
/* Adds the key to a map whose values are not used, and no longer than the key. */
void asm_map_insert(struct assembler *a, int map_fd, int key);
void asm_exit(struct assembler *a);

/* Resolves the labels. Call it once, after the last instruction. */
void asm_finish(struct assembler *a);

/* The functions of stack_switch.h. */

.macro function name
    .text
    .p2align 4
    .globl \name
    .hidden \name
    .type \name, %function
\name:
.endm

/* Declares to the linker which control-flow protection this file supports. */
.macro protection type, features
    .section .note.gnu.property, "a"
    .p2align 3
    .long 4, 16, 5 /* sizes of the name and the property; NT_GNU_PROPERTY_TYPE_0 */
    .asciz "GNU"
    .long \type, 4, \features, 0
.endm

#ifdef __x86_64__

.macro suspend save
    pushq %rbp
    pushq %rbx
    pushq %r12
    pushq %r13
    pushq %r14
    pushq %r15
    movq %rsp, (\save)
.endm

.macro resume stack
    movq \stack, %rsp
    popq %r15
    popq %r14
    popq %r13
    popq %r12
    popq %rbx
    popq %rbp
    ret
.endm

function stack_switch
    suspend %rdi
    resume %rsi
    .size stack_switch, . - stack_switch

function stack_call
    suspend %rsi
    movq %rdx, %rsp
    xorl %ebp, %ebp /* two zero words keep the stack aligned and stop an unwinder */
    pushq %rbp
    pushq %rbp
    callq *%rcx
    resume %rax
    .size stack_call, . - stack_call

/* Indirect branch tracking, since both functions are only called directly. The shadow stack is not
 * switched, so leaving out its bit keeps it disabled for the whole program. */
protection 0xc0000002, 1

#else

.macro suspend save
    stp x29, x30, [sp, #-160]!
    stp x19, x20, [sp, #16]
    stp x21, x22, [sp, #32]
    stp x23, x24, [sp, #48]
    stp x25, x26, [sp, #64]
    stp x27, x28, [sp, #80]
    stp d8, d9, [sp, #96]
    stp d10, d11, [sp, #112]
    stp d12, d13, [sp, #128]
    stp d14, d15, [sp, #144]
    mov x9, sp
    str x9, [\save]
.endm

.macro resume stack
    mov sp, \stack
    ldp x19, x20, [sp, #16]
    ldp x21, x22, [sp, #32]
    ldp x23, x24, [sp, #48]
    ldp x25, x26, [sp, #64]
    ldp x27, x28, [sp, #80]
    ldp d8, d9, [sp, #96]
    ldp d10, d11, [sp, #112]
    ldp d12, d13, [sp, #128]
    ldp d14, d15, [sp, #144]
    ldp x29, x30, [sp], #160
    ret
.endm

function stack_switch
    hint #34 /* bti c: the linker may route a distant call through a register */
    suspend x0
    resume x1
    .size stack_switch, . - stack_switch

function stack_call
    .cfi_startproc
    .cfi_undefined x30 /* stops an unwinder */
    hint #34
    suspend x1
    mov sp, x2
    mov x29, #0
    blr x3
    resume x0
    .cfi_endproc
    .size stack_call, . - stack_call

/* BTI and pointer authentication, but not the guarded control stack, which is not switched. */
protection 0xc0000000, 3

#endif

    .section .note.GNU-stack, "", %progbits

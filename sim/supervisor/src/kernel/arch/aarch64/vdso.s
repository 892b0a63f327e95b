/* The functions of the substitute vDSO. They are data here, and run in the programs. See vdso.rs for the page. */
.pushsection .rodata.trial_vdso_code, "a"
.globl trial_vdso_code
.hidden trial_vdso_code
.balign 64
trial_vdso_code:

/* int clock_gettime(clockid_t clock, struct timespec *time) */
    mov x15, x30
    bl .Lread_clock
    stp x2, x3, [x1]
    mov x0, 0
    ret x15

/* int gettimeofday(struct timeval *time, struct timezone *zone) */
.org trial_vdso_code + 64
    mov x15, x30
    cbz x1, 2f
    str xzr, [x1]
2:  mov x1, x0
    mov x0, 0
    bl .Lread_clock
    cbz x1, 3f
    mov x4, 1000
    udiv x3, x3, x4
    stp x2, x3, [x1]
3:  mov x0, 0
    ret x15

/* Reads the clock with the id in w0. Returns seconds in x2 and nanoseconds in x3, and keeps x1. */
.Lread_clock:
    mov w10, w0
    movz x9, ({page} >> 32), lsl 32
    movk x9, (({page} >> 16) & 0xffff), lsl 16
    ldr x2, [x9, 8]
    subs x2, x2, 1
    str x2, [x9, 8]
    b.pl 2f
    mov x8, {sched_yield}
    svc 0
2:  ldr x3, [x9, 88]
    add x4, x9, x3, lsl 3
    ldr x4, [x4, 96]
    add x3, x3, 1
    mov x5, {cycle_start}
    cmp x3, {cycle_end}
    csel x3, x5, x3, hs
    str x3, [x9, 88]
    ldr x2, [x9]
    add x2, x2, x4
    str x2, [x9], 16
    cmp w10, 31
    b.hi 4f
    mov w3, {cpu_ids}
    lsr w3, w3, w10
    tbnz w3, 0, 4f
    mov w3, {wall_ids}
    lsr w3, w3, w10
    tbz w3, 0, 3f
    add x9, x9, 24
    b 3f
4:  add x9, x9, 48
3:  ldp x3, x4, [x9]
    ldr x5, [x9, 16]
    sub x2, x2, x3
    mul x3, x2, x5
    umulh x2, x2, x5
    extr x3, x2, x3, {rate_bits}
    add x3, x3, x4
    movz x4, (1000000000 & 0xffff)
    movk x4, (1000000000 >> 16), lsl 16
    udiv x2, x3, x4
    msub x3, x2, x4, x3
    ret

.org trial_vdso_code + {size}
.popsection

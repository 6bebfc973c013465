// The sandbox (pause) image. Its only file is a tiny static program that ignores SIGCHLD, so that the kernel reaps
// orphaned processes, and then sleeps until it is killed. The ELF file is assembled here, so that a worker needs
// neither a compiler nor a registry.

package enum PauseImage {
    package static let reference = "tern.local/pause:1"

    /// The image as a tar for import.
    package static func archive() -> [UInt8] {
        var image = ImageArchive(reference: reference, entrypoint: ["/pause"])
        image.add(file: "pause", program(), mode: 0o755)
        return image.archive()
    }

    /// A static ELF executable.
    package static func program() -> [UInt8] {
        let loadAddress: UInt64 = 0x400000
        let elfHeaderBytes: UInt16 = 64
        let programHeaderBytes: UInt16 = 56
        let headerBytes = UInt64(elfHeaderBytes + programHeaderBytes)
        let size = headerBytes + UInt64(code.count)
        // The ELF header. It begins with e_ident: "\x7fELF", 64-bit, little-endian, version 1, padding.
        var file: [UInt8] = [0x7f, 0x45, 0x4c, 0x46, 2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]
        func append<T: FixedWidthInteger>(_ value: T) { withUnsafeBytes(of: value.littleEndian) { file += $0 } }
        append(UInt16(2))  // e_type: ET_EXEC
        append(machine)  // e_machine
        append(UInt32(1))  // e_version
        append(loadAddress + headerBytes)  // e_entry: the code follows the headers
        append(UInt64(elfHeaderBytes))  // e_phoff: the program header follows the ELF header
        append(UInt64(0))  // e_shoff: no section headers
        append(UInt32(0))  // e_flags
        append(elfHeaderBytes)  // e_ehsize
        append(programHeaderBytes)  // e_phentsize
        append(UInt16(1))  // e_phnum
        append(UInt16(0))  // e_shentsize
        append(UInt16(0))  // e_shnum
        append(UInt16(0))  // e_shstrndx
        // The only program header, which maps the whole file.
        append(UInt32(1))  // p_type: PT_LOAD
        append(UInt32(5))  // p_flags: read, execute
        append(UInt64(0))  // p_offset
        append(loadAddress)  // p_vaddr
        append(loadAddress)  // p_paddr
        append(size)  // p_filesz
        append(size)  // p_memsz
        append(UInt64(0x1000))  // p_align
        return file + code
    }

    #if arch(arm64)
        private static let machine: UInt16 = 183  // EM_AARCH64
        /// The machine code for: `rt_sigaction(SIGCHLD, {SIG_IGN}, 0, 8); for (;;) ppoll(0, 0, 0, 0);`
        private static let code: [UInt8] = [
            0xff, 0x83, 0x00, 0xd1, 0x28, 0x00, 0x80, 0xd2, 0xe8, 0x7f, 0x00, 0xa9, 0xff, 0x7f, 0x01, 0xa9,
            0x20, 0x02, 0x80, 0xd2, 0xe1, 0x03, 0x00, 0x91, 0x02, 0x00, 0x80, 0xd2, 0x03, 0x01, 0x80, 0xd2,
            0xc8, 0x10, 0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4, 0x00, 0x00, 0x80, 0xd2, 0x01, 0x00, 0x80, 0xd2,
            0x02, 0x00, 0x80, 0xd2, 0x03, 0x00, 0x80, 0xd2, 0x28, 0x09, 0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4,
            0xfa, 0xff, 0xff, 0x17
        ]
    #else
        private static let machine: UInt16 = 62  // EM_X86_64
        /// The machine code for: `rt_sigaction(SIGCHLD, {SIG_IGN}, 0, 8); for (;;) pause();`
        private static let code: [UInt8] = [
            0x6a, 0x00, 0x6a, 0x00, 0x6a, 0x00, 0x6a, 0x01,  // push 0; push 0; push 0; push 1
            0xb8, 0x0d, 0x00, 0x00, 0x00,  // mov eax, 13
            0xbf, 0x11, 0x00, 0x00, 0x00,  // mov edi, 17
            0x48, 0x89, 0xe6,  // mov rsi, rsp
            0x31, 0xd2,  // xor edx, edx
            0x41, 0xba, 0x08, 0x00, 0x00, 0x00,  // mov r10d, 8
            0x0f, 0x05,  // syscall
            0xb8, 0x22, 0x00, 0x00, 0x00,  // mov eax, 34
            0x0f, 0x05,  // syscall
            0xeb, 0xf7  // jmp back to mov eax, 34
        ]
    #endif
}

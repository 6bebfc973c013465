#!/bin/sh
# Swift's compiler for release builds: leaves out the optimization of libraries whose speed does not matter to Tern.
# Package.swift can choose that only for Tern's own modules. Of Yams, Tern calls only the C library; CryptoExtras
# passes RSA's work on to BoringSSL; NIOEmbedded serves tests.
# The verifiers only look for faults of the compiler. Debian's compiler, which builds for arm64, runs both.
case " $* " in *" -c "*) set -- "$@" -disable-llvm-verify -sil-verify-none ;; esac
for module in ArgumentParser ArgumentParserToolInfo CryptoExtras NIOEmbedded Yams; do
  case " $* " in
    *" -module-name $module "*) exec "$TERN_FRONTEND" "$@" -Onone -assert-config Release ;;
  esac
done
exec "$TERN_FRONTEND" "$@"

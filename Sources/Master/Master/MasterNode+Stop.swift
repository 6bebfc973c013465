// Stops a master whose process goes on. `tern master` calls the two steps itself, to limit the time of the second.

extension MasterNode {
    package func stop() async {
        await finishRequests()
        await close()
    }
}
